use serde_json::json;
use stead_sdk::{CollectionUpdate, test::given};

use crate::{
    Presence,
    PresenceEvent::{Joined, Left},
    ROOM_USERS_MAX,
};

#[test]
fn joining_a_room_leaves_the_previous_one() {
    given::<Presence>([Joined { room: "lobby".into() }])
        .with_id("ada")
        .with_value("online", "games", ["ben"])
        .when("join", json!({ "room": "games" }))
        .then([Joined { room: "games".into() }])
        .replies(["ben"])
        .updates([
            CollectionUpdate::add("online", "games", "ada"),
            CollectionUpdate::remove("online", "lobby", "ada"),
        ]);
}

#[test]
fn heartbeats_renew_the_presence_without_events() {
    given::<Presence>([Joined { room: "lobby".into() }])
        .with_id("ada")
        .when("heartbeat", ())
        .then_no_events()
        .updates([CollectionUpdate::add("online", "lobby", "ada")])
        .when("leave", ())
        .then([Left])
        .updates([CollectionUpdate::remove("online", "lobby", "ada")])
        .when("heartbeat", ())
        .rejects(409, "not-in-room");
}

#[test]
fn full_room_admits_only_its_own_users() {
    let users: Vec<_> = (0..ROOM_USERS_MAX).map(|number| number.to_string()).collect();
    given::<Presence>([])
        .with_id("ada")
        .with_value("online", "lobby", users)
        .when("join", json!({ "room": "lobby" }))
        .rejects(409, "room-full")
        .with_id("7")
        .when("join", json!({ "room": "lobby" }))
        .then([Joined { room: "lobby".into() }]);
}
