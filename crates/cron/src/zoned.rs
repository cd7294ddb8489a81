//! An instant on the clock of a time zone, as `croner` needs it. The caller supplies the offsets, so the addon has no database of zones.

use croner::{CivilDateTime, CronDateTime, CronError, Resolution, Weekday};
use std::cell::Cell;
use std::cmp::Ordering;
use time::{Date, Month, OffsetDateTime};

const DAY: i64 = 86_400;
/// How far a search looks, so that it ends for a pattern that never matches. The rarest date, 29 February on a given weekday, can be 40 years away.
const HORIZON_YEARS: u32 = 41;

/// Gives the seconds by which a zone's clock is ahead of UTC at an instant.
pub type Offsets<'a> = &'a dyn Fn(i64) -> Option<i64>;

/// The time zone of one search.
pub struct Zone<'a> {
    offsets: Offsets<'a>,
    /// The start and the end of the last *gap* that the search met: the wall times that are skipped when the clock is put forward.
    /// It is cached, because `croner` tries each second of a gap, and a call of `offsets` is slow.
    gap: Cell<(i64, i64)>,
}

impl<'a> Zone<'a> {
    pub fn new(offsets: Offsets<'a>) -> Self {
        Self {
            offsets,
            gap: Cell::default(),
        }
    }

    fn is_in_known_gap(&self, wall: i64) -> bool {
        let (start, end) = self.gap.get();
        (start..end).contains(&wall)
    }

    /// Finds the change of the clock between two instants, and remembers the wall times that it skips.
    fn note_gap(&self, mut low: i64, mut high: i64) -> Option<()> {
        let earlier = (self.offsets)(low)?;
        while high - low > 1 {
            let middle = low.midpoint(high);
            match (self.offsets)(middle)? == earlier {
                true => low = middle,
                false => high = middle,
            }
        }
        self.gap.set((high + earlier, high + (self.offsets)(high)?));
        Some(())
    }
}

#[derive(Clone)]
pub struct Zoned<'a> {
    pub instant: i64,
    civil: CivilDateTime,
    weekday: Weekday,
    zone: &'a Zone<'a>,
}

impl<'a> Zoned<'a> {
    pub fn at(instant: i64, zone: &'a Zone<'a>) -> Option<Self> {
        let wall = OffsetDateTime::from_unix_timestamp(instant.checked_add((zone.offsets)(instant)?)?).ok()?;
        let [month, day, hour, minute, second] = [
            wall.month().into(),
            wall.day(),
            wall.hour(),
            wall.minute(),
            wall.second(),
        ]
        .map(u32::from);
        Some(Self {
            instant,
            civil: CivilDateTime::from_ymd_hms_opt(wall.year(), month, day, hour, minute, second)?,
            weekday: Weekday::from_days_from_sunday(wall.weekday().number_days_from_sunday().into()),
            zone,
        })
    }

    /// The instants at which the zone's clock shows `civil`.
    fn resolve(&self, civil: CivilDateTime) -> Option<Resolution<Self>> {
        let month = Month::try_from(civil.month() as u8).ok()?;
        let date = Date::from_calendar_date(civil.year(), month, civil.day() as u8).ok()?;
        let midnight = date.midnight().assume_utc().unix_timestamp();
        let wall = midnight + i64::from(3600 * civil.hour() + 60 * civil.minute() + civil.second());
        if self.zone.is_in_known_gap(wall) {
            return Some(Resolution::Gap);
        }
        let by_offset_at = |instant| Self::at(wall - (self.zone.offsets)(instant)?, self.zone);
        // Reads `civil` with the zone's offset before that day, and with its offset after that day. The two differ if the clock is changed in between.
        let (before, after) = (by_offset_at(midnight - DAY)?, by_offset_at(midnight + 2 * DAY)?);
        Some(match (before.civil == civil, after.civil == civil) {
            (true, true) if before.instant != after.instant => Resolution::Ambiguous(before, after),
            (true, _) => Resolution::Single(before),
            (false, true) => Resolution::Single(after),
            (false, false) => {
                self.zone.note_gap(after.instant, before.instant)?;
                Resolution::Gap
            }
        })
    }
}

impl CronDateTime for Zoned<'_> {
    fn to_civil(&self) -> CivilDateTime {
        self.civil
    }

    fn civil_weekday(&self) -> Weekday {
        self.weekday
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        if civil.year().abs_diff(self.civil.year()) > HORIZON_YEARS {
            return Err(CronError::TimeSearchLimitExceeded);
        }
        self.resolve(civil).ok_or(CronError::InvalidDate)
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        Self::at(self.instant.checked_add(seconds)?, self.zone)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.instant.cmp(&other.instant)
    }
}
