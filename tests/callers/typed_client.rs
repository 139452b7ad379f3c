//! Uses the clients that `stead types` has printed.

mod cart;
mod probe;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let (http, url) = (reqwest::Client::new(), std::env::var("URL")?);
    let cart = cart::CartClient::new(http.clone(), url.parse()?, "rust/é");
    let error = cart.check_out(None).await.unwrap_err();
    assert!(matches!(error, cart::Error::Problem(problem) if problem.code == "empty"));
    let tea = cart::AddItemArgument { sku: "tea".into(), unit_price: 350, quantity: None };
    for _ in 0..2 {
        assert_eq!(cart.add_item(&tea, Some("once")).await?.lines["tea"].quantity, 1);
    }
    let parent = cart::CartClient::new(http.clone(), url.parse()?, "..");
    assert!(matches!(parent.contents().await, Err(cart::Error::InvalidId(_))));
    let values = probe::EchoArgument { items: vec![7], ..Default::default() };
    assert_eq!(probe::ProbeClient::new(http, url.parse()?, "1").echo(&values).await?.items, [7]);
    Ok(())
}
