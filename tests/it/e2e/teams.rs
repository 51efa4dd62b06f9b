//! Tests that teams see and resend their own events, and no others: with a real API server and two gateways, and with
//! `zen-fabric dev`.

mod commands;
mod console;
mod console_verbs;
mod dev;
mod hosted;
mod laptop;
mod network;
mod open_page;
mod overview;
mod responses;
mod routes;
mod sessions;
mod shared;
mod store;
mod verbs;
mod world;

use cluster::store::Store;

use self::world::World;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-ignored"]
async fn only_those_with_the_right_see_events() {
    if network::run_in_own_namespace("e2e::teams::only_those_with_the_right_see_events") {
        return;
    }
    let world = World::start().await;
    sessions::the_policy_checks_user_and_level(&world).await;
    routes::each_needs_its_level(&world).await;
    routes::each_needs_a_session_of_its_namespace(&world).await;
    routes::only_the_path_selects(&world).await;
    routes::search_reveals_no_payload(&world).await;
    routes::no_other_port_or_route_is_open(&world).await;
    console::ui_is_no_general_proxy(&world).await;
    console::a_gateway_shows_only_its_own_events_and_says_so(&world).await;
    console::a_missing_right_is_no_outage_and_a_deleted_session_is_replaced(&world).await;
    sessions::end_when_deleted_or_old(&world).await;
    routes::a_new_namespace_inherits_nothing(&world).await;
    sessions::never_work_if_unchecked(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-ignored"]
async fn commands_ask_all_gateways() {
    if network::run_in_own_namespace("e2e::teams::commands_ask_all_gateways") {
        return;
    }
    let mut world = World::start().await;
    commands::work_during_a_flood_of_unknown_secrets(&world).await;
    commands::replay_dead_letters(&world).await;
    commands::name_the_missing_right(&world).await;
    verbs::cancel_and_retry_at_both_gateways(&world).await;
    shared::a_subscriber_sees_and_retries_only_its_own_events(&world).await;
    commands::name_silent_gateways(&mut world).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-long"]
async fn the_console_changes_events_at_all_gateways() {
    if network::run_in_own_namespace("e2e::teams::the_console_changes_events_at_all_gateways") {
        return;
    }
    let mut world = World::start().await;
    console_verbs::each_needs_its_right(&world).await;
    console_verbs::a_gateways_link_neither_cancels_nor_suspends(&world).await;
    console_verbs::do_what_the_commands_do(&world).await;
    console_verbs::name_a_silent_gateway(&mut world).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-ignored"]
async fn a_team_erases_at_all_gateways() {
    if network::run_in_own_namespace("e2e::teams::a_team_erases_at_all_gateways") {
        return;
    }
    let world = World::start().await;
    verbs::only_the_level_erase_erases_and_only_its_own(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-ignored"]
async fn a_viewer_sees_no_text_of_a_response() {
    if network::run_in_own_namespace("e2e::teams::a_viewer_sees_no_text_of_a_response") {
        return;
    }
    let mut world = World::start().await;
    let core = world.start_core();
    responses::let_every_kind_of_delivery_fail(&world).await;
    responses::the_level_payloads_sees_them(&world).await;
    responses::no_object_or_log_has_them(&world, &core).await;
    responses::no_route_has_them(&world).await;
    responses::only_the_level_payloads_gets_them_from_the_console(&world).await;
    responses::no_command_prints_them(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-ignored"]
async fn a_laptop_reaches_all_gateways() {
    if network::run_in_own_namespace("e2e::teams::a_laptop_reaches_all_gateways") {
        return;
    }
    let world = World::start().await;
    laptop::listen_gets_the_events_of_both_gateways(&world).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm, chromium and network namespaces: make test-long"]
async fn a_browser_shows_each_level_and_follows_the_gateways() {
    let name = "e2e::teams::a_browser_shows_each_level_and_follows_the_gateways";
    if network::run_in_own_namespace(name) {
        return;
    }
    let mut world = World::start().await;
    open_page::shows_each_level_its_part(&world).await;
    open_page::follows_a_scale_up_a_rollout_and_a_lost_api_server(&mut world).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm, chromium, SeaweedFS and network namespaces: make test-long"]
async fn a_browser_shows_the_journal_of_a_silent_gateway() {
    let name = "e2e::teams::a_browser_shows_the_journal_of_a_silent_gateway";
    if network::run_in_own_namespace(name) {
        return;
    }
    let server = Store::start(&std::env::temp_dir()).await.unwrap();
    let link = server.link().await.unwrap();
    let mut world = World::start_with(Some(&server.flags(&link, "page").join(" "))).await;
    open_page::finds_the_stored_journal_of_a_silent_gateway(&mut world).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-long"]
async fn the_overview_says_what_it_lacks() {
    if network::run_in_own_namespace("e2e::teams::the_overview_says_what_it_lacks") {
        return;
    }
    let mut world = World::start().await;
    let _core = world.start_core();
    let ui = world.start_command("token-events", "ui -n shop --also bank -o json");
    let console = crate::console::Console::of_ui(ui).await;
    overview::a_missing_right_is_no_outage(&world, &console).await;
    overview::a_gateway_says_that_it_counts_only_itself(&world, &console).await;
    overview::a_frozen_gateway_hides_no_waiting_event(&world, &console).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm, SeaweedFS and network namespaces: make test-ignored"]
async fn commands_ask_all_journals() {
    if network::run_in_own_namespace("e2e::teams::commands_ask_all_journals") {
        return;
    }
    let server = Store::start(&std::env::temp_dir()).await.unwrap();
    let link = server.link().await.unwrap();
    let mut world = World::start_with(Some(&server.flags(&link, "teams").join(" "))).await;
    store::journals_need_a_session_and_show_no_counts(&world).await;
    store::commands_find_the_journal_of_a_lost_gateway(&mut world).await;
}
