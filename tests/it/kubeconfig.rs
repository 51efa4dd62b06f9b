//! Tests that commands find their cluster as `kubectl` does: by files, contexts and proxies.

use std::process::Command;

use base64::prelude::*;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional},
    net::{TcpListener, TcpStream},
    sync::mpsc,
};

use crate::{
    command::{Files, Output, zen_fabric_with},
    common::api::Cluster,
};

const COUNT: &str = "clean observations --older-than 1d --dry-run";

fn kubeconfig_of(cluster: &Cluster) -> Value {
    serde_saphyr::from_str(&std::fs::read_to_string(&cluster.kubeconfig).unwrap()).unwrap()
}

async fn run(line: &str, environment: &[(&str, &str)]) -> Output {
    zen_fabric_with(line, environment, "").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_are_merged_and_a_context_is_chosen() {
    let (cluster, files) = (Cluster::new().await, Files::new());
    let mut first = kubeconfig_of(&cluster);
    let mut context = first["contexts"].take()[0].take();
    first["contexts"] = json!([]);
    first["current-context"] = "".into();
    context["name"] = "staging".into();
    context["context"]["namespace"] = "team-a".into();
    let broken = json!({ "name": "old", "context": { "cluster": "removed" } });
    let first = files.write("first", first.to_string());
    let second = json!({ "contexts": [context, broken], "current-context": "old" });
    let second = files.write("second", second.to_string());
    let list = format!(":{}:{first}:{second}", files.path("missing"));
    let environment = [("KUBECONFIG", &*list)];

    run(COUNT, &environment).await.fails(1, "removed");
    let counted = run(&format!("{COUNT} --context staging -o json"), &environment).await;
    let counted: Value = serde_json::from_str(&counted.quiet()).unwrap();
    assert_eq!(counted["selected"], 0);
    let unknown = run("check --context prod", &environment).await;
    unknown.fails(1, r#"no context "prod": choose one of ["staging", "old"]"#);
    let alone = run(COUNT, &[("KUBECONFIG", &first)]).await;
    alone.fails(1, "no current context");
    let missing = run(COUNT, &[("KUBECONFIG", &files.path("missing"))]).await;
    missing.fails(1, "cannot read the kubeconfig");

    for (flags, expected) in [("", "team-a/none"), ("-n shop", "shop/none")] {
        let line = format!("approve none --context staging {flags}");
        run(&line, &environment).await.fails(1, expected);
    }
    let two = run("approve a/none -n b", &environment).await;
    two.fails(2, "a/none isn't in the namespace b");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_is_verified_by_the_kubeconfigs_authority() {
    let (cluster, files) = (Cluster::new().await, Files::new());
    let mut config = kubeconfig_of(&cluster);
    let original = config["clusters"][0]["cluster"].take();
    let mut with = async |authority: &[u8], is_insecure: bool| {
        let data = BASE64_STANDARD.encode(authority);
        config["clusters"][0]["cluster"] = json!({
            "server": original["server"],
            "certificate-authority-data": data, "insecure-skip-tls-verify": is_insecure,
        });
        let path = files.write("config", config.to_string());
        run(COUNT, &[("KUBECONFIG", &path)]).await
    };
    let own = original["certificate-authority-data"].as_str().unwrap();
    let own = BASE64_STANDARD.decode(own).unwrap();
    with(&own, false).await.quiet();

    let other = rcgen::generate_simple_self_signed(["localhost".to_owned()]);
    let other = other.unwrap().cert.pem();
    let refused = with(other.as_bytes(), false).await;
    refused.fails(1, "name it in the kubeconfig's certificate-authority");
    with(other.as_bytes(), true).await.quiet();
}

/// Proxies come from the variables of the process.
async fn run_as_process(environment: [(&str, &str); 3]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_zen-fabric"));
    command.args(COUNT.split(' ')).env_clear().envs(environment);
    let output = tokio::task::spawn_blocking(move || command.output());
    let output = output.await.unwrap().unwrap();
    Output {
        code: output.status.code().unwrap(),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

/// Starts a proxy that connects each tunnel to `server`. Returns its URL, and the first line of each request.
async fn proxy_to(server: String) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, requests) = mpsc::channel(16);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (mut client, mut head) = (BufReader::new(client), String::new());
            while !head.ends_with("\r\n\r\n") {
                assert_ne!(client.read_line(&mut head).await.unwrap(), 0);
            }
            sender.send(head).await.unwrap();
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            let mut server = TcpStream::connect(&server).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    (url, requests)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxies_are_used_except_for_loopback() {
    let (cluster, files) = (Cluster::new().await, Files::new());
    let mut config = kubeconfig_of(&cluster);
    let server = config["clusters"][0]["cluster"]["server"].as_str().unwrap();
    let address = server.trim_start_matches("https://").to_owned();
    let (proxy, mut requests) = proxy_to(address.clone()).await;
    let with_exceptions = async |config: &Value, proxy: &str, exceptions: &str| {
        let path = files.write("config", config.to_string());
        run_as_process([
            ("KUBECONFIG", &path),
            ("HTTPS_PROXY", proxy),
            ("NO_PROXY", exceptions),
        ])
        .await
    };
    let with = async |config: &Value, proxy: &str| with_exceptions(config, proxy, "a.test").await;

    with(&config, &proxy).await.quiet();
    assert!(requests.is_empty(), "loopback needs no proxy");

    let mut own = config.clone();
    own["clusters"][0]["cluster"]["proxy-url"] = proxy.clone().into();
    with(&own, "").await.quiet();
    let request = requests.try_recv().unwrap();
    assert!(
        request.starts_with(&format!("CONNECT {address} ")),
        "{request}"
    );

    with_exceptions(&own, "", "127.0.0.0/8").await.quiet();
    assert!(requests.is_empty(), "NO_PROXY is compared with the server");
    let malformed = with_exceptions(&own, "", "a.test,").await;
    malformed.fails(1, "cannot read NO_PROXY");

    // Only the proxy knows this name.
    config["clusters"][0]["cluster"]["server"] = "https://api.invalid:6443".into();
    config["clusters"][0]["cluster"]["tls-server-name"] = "localhost".into();
    with(&config, &proxy).await.quiet();
    let request = requests.try_recv().unwrap();
    assert!(
        request.starts_with("CONNECT api.invalid:6443 "),
        "{request}"
    );

    let unusable = with(&config, "ftp://me:password@127.0.0.1").await;
    unusable.fails(1, "HTTPS_PROXY is no URL of a proxy");
    assert!(!unusable.err.contains("password"));
}
