//! TLS at the ingress and the admin API.

use stead_tests::node::Node;

use crate::single_node::{
    fixture::{FEW_PARTITIONS, Fixture},
    languages::projects::{shell, succeed},
};

const CREATE: &str = "for name in old new; do
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name -keyout $name.key -out $name.pem \
        -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:false
done
cp old.pem tls.pem; cp old.key tls.key";

#[tokio::test(flavor = "multi_thread")]
async fn certificate_is_replaced_only_by_a_complete_pair() {
    let fixture = Fixture::new();
    succeed(&mut shell(fixture.path(), CREATE));
    let [chain, key] =
        ["tls.pem", "tls.key"].map(|name| fixture.path().join(name).display().to_string());
    let node = Node::spawn(
        &fixture.data(),
        &[
            FEW_PARTITIONS,
            ("STEAD_INGRESS_TLS_CERTIFICATE", &chain),
            ("STEAD_INGRESS_TLS_KEY", &key),
            ("STEAD_ADMIN_TLS_CERTIFICATE", &chain),
            ("STEAD_ADMIN_TLS_KEY", &key),
        ],
    );
    let run = |script: &str| {
        let urls = [("STEAD_ADMIN", node.admin), ("STEAD_INGRESS", node.ingress)]
            .map(|(name, address)| (name, format!("https://{address}")));
        succeed(shell(fixture.path(), script).envs(urls).env("no_proxy", "*"))
    };
    let logs = async |text: &str, count| {
        node.wait_until(text, async || node.log_text().matches(text).count() >= count).await
    };
    logs("entities at https://", 1).await;
    // A client that never begins its handshake delays no other client.
    let _silent = std::net::TcpStream::connect(node.ingress).expect("a connection");
    run("SSL_CERT_FILE=old.pem stead deploy --topic news");
    for version in ["1.1", "2"] {
        assert_eq!(
            run(&format!(
                "curl -fsS --http{version} --cacert old.pem --json 1 -o reply -w '%{{http_version}}' $STEAD_INGRESS/topics/news"
            )),
            version
        );
    }
    assert!(node.client.get(node.ingress, "/openapi.json").await.is_err());
    run("cp new.pem tls.pem");
    logs("remains in use", 2).await;
    run("SSL_CERT_FILE=old.pem stead ls; cp new.key tls.key");
    logs("reloaded the TLS certificate", 2).await;
    run("SSL_CERT_FILE=new.pem stead call news/1 publish 2; ! SSL_CERT_FILE=old.pem stead ls");
}
