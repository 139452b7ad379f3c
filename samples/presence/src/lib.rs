//! The presence of one user in chat rooms.
//!
//! Each user is an entity, which knows the user's room. Who else is in a room is in the collection `online`, a set for
//! each room. Its members expire, so a user whose client has crashed disappears without a timer. Clients can read and
//! follow `/collections/online/ROOM` on any node.

#[cfg(test)]
mod tests;

use stead_sdk::prelude::*;

/// The collection of `online.toml`.
const ONLINE: &str = "online";
/// The number of users at which a room is full.
const ROOM_USERS_MAX: usize = 100;
/// The longest name of a room.
const ROOM_BYTES_MAX: usize = 64;

/// The presence of one user.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct Presence {
    /// The room that the user has joined and not left.
    room: Option<String>,
}

/// The events of a user.
#[derive(Event)]
pub enum PresenceEvent {
    /// The user has joined a room, and left any other.
    Joined {
        /// The room's name.
        room: String,
    },
    /// The user has left the room.
    Left,
}

/// The rejections of a user's commands.
#[derive(Rejection)]
pub enum PresenceError {
    /// The name can't be a room's key.
    #[reject(message = "A room's name has 1 to 64 bytes and no control characters.")]
    InvalidRoom,
    /// The room has too many users.
    #[reject(status = 409, message = "The room {room} is full.")]
    RoomFull {
        /// The room's name.
        room: String,
    },
    /// The user has joined no room.
    #[reject(status = 409, message = "Join a room first.")]
    NotInRoom,
}

#[stead_sdk::entity]
impl Presence {
    /// Joins a room, and returns the other users there.
    #[command]
    fn join(&self, ctx: &mut Context<Self>, room: String) -> Result<Vec<String>, PresenceError> {
        if room.is_empty() || room.len() > ROOM_BYTES_MAX || room.contains(char::is_control) {
            return Err(PresenceError::InvalidRoom);
        }
        let user = ctx.id().to_owned();
        let mut online = ctx.collection(ONLINE);
        let others = others(online.get(&room), &user);
        // The limit is approximate: users who join at the same time don't see each other.
        if others.len() >= ROOM_USERS_MAX {
            return Err(PresenceError::RoomFull { room });
        }
        online.add(&room, &user);
        if self.room.as_ref() != Some(&room) {
            if let Some(previous) = &self.room {
                online.remove(previous, &user);
            }
            ctx.record(PresenceEvent::Joined { room });
        }
        Ok(others)
    }

    /// Keeps the user in the room. Clients send this every ten seconds.
    #[command]
    fn heartbeat(&self, ctx: &mut Context<Self>) -> Result<(), PresenceError> {
        let room = self.room.as_ref().ok_or(PresenceError::NotInRoom)?;
        let user = ctx.id().to_owned();
        ctx.collection(ONLINE).add(room, user);
        Ok(())
    }

    /// Leaves the room, if the user is in one.
    #[command]
    fn leave(&self, ctx: &mut Context<Self>) {
        if let Some(room) = &self.room {
            let user = ctx.id().to_owned();
            ctx.collection(ONLINE).remove(room, user);
            ctx.record(PresenceEvent::Left);
        }
    }

    /// Returns the other users in the user's room.
    #[query]
    fn neighbours(&self, ctx: &QueryContext) -> Result<Vec<String>, PresenceError> {
        let room = self.room.as_ref().ok_or(PresenceError::NotInRoom)?;
        Ok(others(ctx.collection(ONLINE).get(room), ctx.id()))
    }

    fn apply(&mut self, event: PresenceEvent) {
        self.room = match event {
            PresenceEvent::Joined { room } => Some(room),
            PresenceEvent::Left => None,
        };
    }
}

/// The users of a room, except one. A room without users has no key.
fn others(users: Option<Vec<String>>, user: &str) -> Vec<String> {
    users.into_iter().flatten().filter(|other| other != user).collect()
}

stead_sdk::export!(Presence);
