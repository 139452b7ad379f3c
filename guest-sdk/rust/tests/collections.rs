//! Commands and queries read collections, and commands request updates.

use stead_sdk::{
    CollectionUpdate,
    prelude::*,
    test::{Entities, given},
};

/// A post. Its likes are in collections.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
struct Post {
    likes_seen: i64,
}

#[derive(Event)]
enum PostEvent {
    Liked { likes_seen: i64 },
}

#[entity]
impl Post {
    #[command]
    fn like(&self, ctx: &mut Context<Self>, by: String) -> Result<(), Rejection> {
        let id = ctx.id().to_owned();
        ctx.collection("likes").increment(&id, 1);
        if ctx.collection("banned").get(&by) == Some(true) {
            return Err(Rejection::new("banned", "No."));
        }
        ctx.cancel_timer("archive");
        let likes_seen = ctx.collection("likes").get(&id).unwrap_or(0);
        ctx.record(PostEvent::Liked { likes_seen });
        Ok(())
    }

    #[command]
    fn edit(&self, ctx: &mut Context<Self>) {
        let mut editors = ctx.collection("details").field("editors").ttl_ms(5);
        editors.add(7, "ada");
        editors.remove(7, "ben");
        editors.delete(8);
        ctx.collection("titles").set(7, ());
    }

    #[query]
    fn likes(&self, ctx: &QueryContext) -> Option<i64> {
        ctx.collection("likes").get(ctx.id())
    }

    #[query]
    fn rank(&self, ctx: &QueryContext) -> Result<Option<u8>, Rejection> {
        let rank = ctx.collection("details").field("rank").try_get(ctx.id());
        rank.map_err(|error| Rejection::new("no-rank", error.to_string()))
    }

    fn apply(&mut self, event: PostEvent) {
        let PostEvent::Liked { likes_seen } = event;
        self.likes_seen = likes_seen;
    }
}

#[test]
fn commands_and_queries_read_what_the_test_sets() {
    let _ = given::<Post>([])
        .query("likes", ())
        .replies(())
        .with_value("likes", "1", i64::MAX)
        .with_value("likes", "2", 5)
        .query("likes", ())
        .replies(i64::MAX)
        .when("like", json!({ "by": "ada" }))
        .then([PostEvent::Liked { likes_seen: i64::MAX }])
        .updates([CollectionUpdate::increment("likes", "1", 1)])
        .cancels_timers(["archive"])
        .with_value("banned", "ada", true)
        .when("like", json!({ "by": "ada" }))
        .rejects(422, "banned")
        .without_value("likes", "1")
        .query("likes", ())
        .replies(());
}

#[test]
fn field_is_read_from_its_map() {
    let rank = |details| given::<Post>([]).with_value("details", "1", details).query("rank", ());
    rank(json!({ "rank": 3, "editors": ["ada"] })).replies(3);
    rank(json!({ "rank": 3.0 })).replies(3);
    rank(json!({ "editors": ["ada"] })).replies(());
    rank(json!({ "rank": 256 })).rejects(422, "no-rank");
    rank(json!(3)).rejects(422, "no-rank");
}

#[test]
#[should_panic(expected = "the value of likes/1 is no i64")]
fn value_of_another_type_names_its_key() {
    let _ = given::<Post>([]).with_value("likes", "1", "many").query("likes", ());
}

#[test]
fn field_applies_to_all_updates_and_ttl_to_additions() {
    given::<Post>([]).when("edit", ()).updates([
        CollectionUpdate::add("details", 7, "ada").field("editors").ttl_ms(5),
        CollectionUpdate::remove("details", 7, "ben").field("editors"),
        CollectionUpdate::delete("details", 8).field("editors"),
        CollectionUpdate::set("titles", 7, ()),
    ]);
}

#[test]
#[should_panic(expected = "the command \"edit\" requested")]
fn unexpected_updates_fail_a_test() {
    given::<Post>([]).when("edit", ()).updates([]);
}

#[test]
fn several_entities_share_the_values() {
    let mut entities = Entities::new().with_type::<Post>("post");
    entities.set_value("likes", "b", 4);
    entities.set_value("banned", "eve", true);
    assert_eq!(entities.query::<Option<i64>>("post/b", "likes"), Some(4));
    entities.send("post/a", "like", json!({ "by": "ada" }));
    assert!(entities.try_send("post/a", "like", json!({ "by": "eve" })).is_err());
    entities.delete_value("banned", "eve");
    entities.send("post/b", "like", json!({ "by": "eve" }));
    let likes = ["a", "b"].map(|id| CollectionUpdate::increment("likes", id, 1));
    assert_eq!(entities.take_updates(), likes);
    assert_eq!(entities.take_updates(), []);
}
