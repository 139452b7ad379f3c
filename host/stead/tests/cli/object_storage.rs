//! The client of S3, as `stead restore --list` uses it. The fake node plays the storage or the proxy.

use crate::fake_node::{CliOutput, FakeNode, FakeResponse};

fn empty_list() -> FakeResponse {
    FakeResponse::body(
        200,
        "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>".into(),
    )
}

/// `SERVER` in a value stands for the fake node's URL.
fn list(server: &FakeNode, variables: &[(&str, &str)]) -> CliOutput {
    let mut command = server.command(&["restore", "s3://bucket/backups/", "--list"]);
    let credentials = [("AWS_ACCESS_KEY_ID", "dummy"), ("AWS_SECRET_ACCESS_KEY", "dummy")];
    for (name, value) in credentials.iter().chain(&[("AWS_ENDPOINT", "SERVER")]).chain(variables) {
        command.env(name, value.replace("SERVER", &server.url()));
    }
    CliOutput::of(command.output().expect("started"))
}

#[test]
fn throttled_request_is_repeated() {
    let throttled =
        (0..5).map(|_| FakeResponse::body(503, "<Error><Code>SlowDown</Code></Error>".into()));
    let storage = FakeNode::new(throttled.chain([empty_list()]));
    let output = list(&storage, &[]);
    assert_eq!((output.exit_code, storage.requests().len()), (0, 6), "{}", output.stderr);
}

#[test]
fn client_options_are_applied_or_reported() {
    let server = FakeNode::new([empty_list()]);
    for (variable, message) in [
        (("AWS_ALLOW_HTTP", "false"), "AWS_ALLOW_HTTP=true allows"),
        (("AWS_TIMEOUT", "soon"), "AWS_TIMEOUT must be a duration"),
    ] {
        let output = list(&server, &[variable]);
        assert!(output.exit_code != 0 && output.stderr.contains(message), "{}", output.stderr);
    }
    let output = list(&server, &[("AWS_PROXY_URL", "SERVER"), ("AWS_HTTP2_ONLY", "true")]);
    assert_eq!(output.exit_code, 0, "{}", output.stderr);
    assert!(output.stderr.contains("AWS_HTTP2_ONLY is not supported"), "{}", output.stderr);
    let [line] = server.request_lines().try_into().expect("one request");
    assert!(
        line.starts_with(&format!("GET {}/bucket?", server.url())),
        "a proxy gets the whole URL: {line}"
    );
}
