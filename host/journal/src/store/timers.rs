//! The entities' timers.

use redb::{ReadTransaction, ReadableTable};
use stead_model::{
    Address, CronExpression, Effect, EffectId, Timer, TimerId, TimerPosition, TimerSchedule,
    TimestampMs, TraceContext,
};

use super::{StoreError, tables, transaction::ApplyTransaction};
use crate::format::{Bytes, DecodeError, Kind, seal, store::TimerRow, unseal};

/// The due time of a timer with a time zone, until the item with its due time is applied in the same entry.
const UNSCHEDULED: TimestampMs = TimestampMs(u64::MAX);

/// A timer that isn't due yet, or whose command was not handled yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredTimer {
    /// The entity.
    pub address: Address,
    /// Identifies the next command.
    pub id: TimerId,
    /// Its place among the store's timers.
    pub position: TimerPosition,
    /// The trace to which the command belongs. `None` for a repeating timer: each of its commands starts its
    /// own trace.
    pub trace: Option<TraceContext>,
    /// The schedule of a repeating timer.
    pub schedule: Option<TimerSchedule>,
    /// The name of the command.
    pub command: String,
    /// The argument.
    pub body: Vec<u8>,
}

impl ApplyTransaction<'_> {
    /// Sets or cancels a timer, as an effect asks.
    pub(super) fn change_timer(
        &mut self,
        now: TimestampMs,
        id: EffectId,
        address: &Address,
        trace: TraceContext,
        effect: &Effect,
    ) -> Result<(), StoreError> {
        let Some(entity) = self.load_entity(address)? else { return Ok(()) };
        let ordinal = entity.row.ordinal;
        // Malformed effects are refused before they are recorded.
        if effect.kind == Timer::SET
            && let Ok(timer) = Timer::parse(&effect.body)
        {
            self.remove_timer(ordinal, &timer.name)?;
            let due =
                timer.zoned_cron().map_or_else(|| timer.first_due(now), |_| Some(UNSCHEDULED));
            let Some(due) = due else { return Ok(()) };
            let (every, cron) = match &timer.schedule {
                None => (0, ""),
                Some(TimerSchedule::EveryMs(interval_ms)) => (*interval_ms, ""),
                Some(TimerSchedule::Cron(expression)) => (0, expression.as_str()),
            };
            let row = TimerRow {
                address: address.into(),
                trace: timer.schedule.is_none().then(|| trace.into()),
                due: due.get(),
                every,
                cron,
                set_by: tables::effect_key(id),
                command: &timer.command,
                body: Bytes(&timer.body),
            };
            self.insert_timer(ordinal, &timer.name, &row)?;
        } else if let Ok(name) = Timer::parse_cancellation(&effect.body) {
            self.remove_timer(ordinal, &name)?;
        }
        Ok(())
    }

    fn insert_timer(
        &mut self,
        ordinal: u64,
        name: &str,
        row: &TimerRow<'_>,
    ) -> Result<(), StoreError> {
        let sealed = seal(Kind::Timer, &tables::caller_key(ordinal, name), row);
        self.bytes += sealed.len() as u64 + 64;
        self.timers.insert((ordinal, name), sealed.as_slice())?;
        self.due_timers.insert((row.due, ordinal, name), ())?;
        Ok(())
    }

    /// Removes a timer, if the entity has one with this name.
    pub(super) fn remove_timer(&mut self, ordinal: u64, name: &str) -> Result<(), StoreError> {
        let Some(sealed) = self.timers.remove((ordinal, name))?.map(|row| row.value().to_vec())
        else {
            return Ok(());
        };
        let due = decode(ordinal, name, &sealed)?.due;
        self.due_timers.remove((due, ordinal, name))?;
        Ok(())
    }

    /// Removes all timers of a deleted entity.
    pub(super) fn remove_timers_of(&mut self, ordinal: u64) -> Result<(), StoreError> {
        let range = self.timers.range((ordinal, "")..(ordinal + 1, ""))?;
        let names = range.map(|row| Ok(row?.0.value().1.to_owned()));
        let names = names.collect::<Result<Vec<_>, redb::StorageError>>()?;
        names.iter().try_for_each(|name| self.remove_timer(ordinal, name))
    }

    /// A timer's command was handled: removes the timer, or schedules its next command.
    pub(super) fn finish_timer(
        &mut self,
        ordinal: u64,
        timer: &TimerId,
        now: TimestampMs,
    ) -> Result<(), StoreError> {
        let name = &*timer.name;
        let sealed = self.timers.get((ordinal, name))?.map(|row| row.value().to_vec());
        let Some(sealed) = sealed else { return Ok(()) };
        let row = decode(ordinal, name, &sealed)?;
        if !is_of(&row, timer) {
            return Ok(());
        }
        let due = schedule(&row).and_then(|schedule| match schedule.zoned_cron() {
            Some(_) => Some(UNSCHEDULED),
            None => schedule.next_due(timer.due, now),
        });
        self.move_timer(ordinal, name, row, due)
    }

    /// Takes the leader's due time for a timer with a time zone.
    pub(super) fn set_timer_due(
        &mut self,
        address: &Address,
        name: &str,
        due: Option<TimestampMs>,
    ) -> Result<(), StoreError> {
        let Some(entity) = self.load_entity(address)? else { return Ok(()) };
        let ordinal = entity.row.ordinal;
        let sealed = self.timers.get((ordinal, name))?.map(|row| row.value().to_vec());
        let Some(sealed) = sealed else { return Ok(()) };
        let row = decode(ordinal, name, &sealed)?;
        // The outcome may have replaced the timer by one of another kind.
        match schedule(&row).is_some_and(|schedule| schedule.zoned_cron().is_some()) {
            true => self.move_timer(ordinal, name, row, due),
            false => Ok(()),
        }
    }

    /// Gives a timer another due time, or removes it.
    fn move_timer(
        &mut self,
        ordinal: u64,
        name: &str,
        row: TimerRow<'_>,
        due: Option<TimestampMs>,
    ) -> Result<(), StoreError> {
        self.remove_timer(ordinal, name)?;
        match due {
            Some(due) => self.insert_timer(ordinal, name, &TimerRow { due: due.get(), ..row }),
            None => Ok(()),
        }
    }
}

/// The timers from a position on that are due at `now`, in order, and the position of the next timer.
/// Returns at most `count_max` and about `bytes_max`, but at least one.
pub(super) fn due(
    read: &ReadTransaction,
    from: &TimerPosition,
    now: TimestampMs,
    count_max: usize,
    bytes_max: usize,
) -> Result<(Vec<StoredTimer>, Option<TimerPosition>), StoreError> {
    let (due_timers, timers) =
        (read.open_table(tables::DUE_TIMERS)?, read.open_table(tables::TIMERS)?);
    let (mut found, mut bytes) = (Vec::new(), 0);
    for row in due_timers.range((from.due.get(), from.entity, &*from.name)..)? {
        let key = row?.0;
        let (due, ordinal, name) = key.value();
        if due > now.get() || found.len() >= count_max || bytes >= bytes_max {
            return Ok((found, Some(position(due, ordinal, name))));
        }
        if let Some(sealed) = timers.get((ordinal, name))? {
            let timer = stored_timer(ordinal, name, sealed.value())?;
            bytes += timer.body.len();
            found.push(timer);
        }
    }
    Ok((found, None))
}

/// The timers of an entity, by name.
pub(super) fn of_entity(
    read: &ReadTransaction,
    ordinal: u64,
    count_max: usize,
) -> Result<Vec<StoredTimer>, StoreError> {
    let timers = read.open_table(tables::TIMERS)?;
    let range = timers.range((ordinal, "")..(ordinal + 1, ""))?.take(count_max);
    let stored = range.map(|row| {
        let (key, value) = row?;
        stored_timer(ordinal, key.value().1, value.value())
    });
    stored.collect()
}

/// An entity's timer with this name.
pub(super) fn get(
    read: &ReadTransaction,
    ordinal: u64,
    name: &str,
) -> Result<Option<StoredTimer>, StoreError> {
    let sealed = read.open_table(tables::TIMERS)?.get((ordinal, name))?;
    sealed.map(|sealed| stored_timer(ordinal, name, sealed.value())).transpose()
}

/// Whether a timer's command is still to be handled.
pub(super) fn is_pending(
    read: &ReadTransaction,
    ordinal: u64,
    timer: &TimerId,
) -> Result<bool, StoreError> {
    let timers = read.open_table(tables::TIMERS)?;
    let Some(sealed) = timers.get((ordinal, &*timer.name))? else { return Ok(false) };
    Ok(is_of(&decode(ordinal, &timer.name, sealed.value())?, timer))
}

fn is_of(row: &TimerRow<'_>, timer: &TimerId) -> bool {
    (row.due, row.set_by) == (timer.due.get(), tables::effect_key(timer.set_by))
}

fn decode<'a>(ordinal: u64, name: &str, sealed: &'a [u8]) -> Result<TimerRow<'a>, StoreError> {
    let key = tables::caller_key(ordinal, name);
    unseal(Kind::Timer, &key, sealed).map_err(|error| invalid(name, error))
}

fn schedule(row: &TimerRow<'_>) -> Option<TimerSchedule> {
    match (row.every, row.cron) {
        (0, "") => None,
        (0, cron) => Some(TimerSchedule::Cron(CronExpression::from_valid(cron))),
        (interval_ms, _) => Some(TimerSchedule::EveryMs(interval_ms)),
    }
}

fn invalid(name: &str, error: DecodeError) -> StoreError {
    StoreError::Decode { table: "timers", key: name.to_owned(), error }
}

fn position(due: u64, entity: u64, name: &str) -> TimerPosition {
    TimerPosition { due: TimestampMs(due), entity, name: name.into() }
}

fn stored_timer(ordinal: u64, name: &str, sealed: &[u8]) -> Result<StoredTimer, StoreError> {
    let row = decode(ordinal, name, sealed)?;
    Ok(StoredTimer {
        address: row.address.try_into().map_err(|error| invalid(name, error))?,
        trace: row.trace.map(TraceContext::from),
        id: TimerId {
            name: name.into(),
            set_by: tables::effect_id(row.set_by),
            due: TimestampMs(row.due),
        },
        position: position(row.due, ordinal, name),
        schedule: schedule(&row),
        command: row.command.to_owned(),
        body: row.body.0.to_vec(),
    })
}
