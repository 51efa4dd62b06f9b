//! Tests who gets the console, and what it says about its caller.

use super::Console;

#[tokio::test]
async fn dev_is_an_administrator_with_every_view() {
    let (_dir, _dev, console) = Console::in_dev(&[]).await;
    let path = "/api/me?namespace=demo";
    let me = console
        .until(path, None, |it| it["level"] == "resend")
        .await;
    assert_eq!(me["namespaces"], serde_json::json!(["demo"]));
    assert_eq!(me["unavailable"], serde_json::json!({}));
}
