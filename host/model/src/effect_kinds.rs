//! The kinds of effects that guests can request.

use crate::{
    CollectionEffect, CronExpression, Effect, EffectError, FormatLevel, OutgoingRequest, Timer,
};

impl Effect {
    /// The kinds that this host can carry out.
    #[must_use]
    pub fn kinds() -> Vec<&'static str> {
        [OutgoingRequest::GUEST_KINDS, &[Timer::SET, Timer::CANCEL]].concat()
    }

    /// The first format level whose nodes carry out this kind. Earlier nodes would skip the effect.
    #[must_use]
    pub fn level(&self) -> FormatLevel {
        match self.kind.as_str() {
            CollectionEffect::KIND => FormatLevel::COLLECTIONS,
            _ => FormatLevel::FIRST,
        }
    }

    /// Checks the body of an effect of a known kind.
    ///
    /// # Errors
    /// What is wrong.
    pub fn check(&self) -> Result<(), EffectError> {
        match self.kind.as_str() {
            Timer::SET => {
                Timer::parse(&self.body)?.zoned_cron().map_or(Ok(()), CronExpression::check_zone)
            }
            Timer::CANCEL => Timer::parse_cancellation(&self.body).map(drop),
            _ => OutgoingRequest::parse(self).map(drop),
        }
    }
}
