//! The planned times of a cron pattern. The crate `croner` reads the pattern and searches. Instants are seconds since 1970.

mod zoned;

use croner::parser::{CronParser, FixedTimeRule, Year};
use croner::{Cron, CronError};
pub use zoned::Offsets;
use zoned::{Zone, Zoned};

/// The full names of months and weekdays. `croner` knows only their first three letters, so `parse` shortens them.
const NAMES: &str = "JANUARY FEBRUARY MARCH APRIL JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER \
     SUNDAY MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY";

pub struct Pattern(Cron);

impl Pattern {
    /// Reads five fields, or six with seconds.
    ///
    /// # Errors
    /// Says what is wrong with `text`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let shorten = |text: String, name: &str| text.replace(name, &name[..3]);
        let parser = CronParser::builder()
            .year(Year::Disallowed)
            .sloppy_ranges(true)
            .fixed_time_rule(FixedTimeRule::NoWildcard)
            .build();
        match parser.parse(&NAMES.split(' ').fold(text.to_ascii_uppercase(), shorten)) {
            Ok(cron) => Ok(Self(cron)),
            Err(
                CronError::InvalidPattern(why) | CronError::IllegalCharacters(why) | CronError::ComponentError(why),
            ) => Err(why),
            Err(other) => Err(other.to_string()),
        }
    }

    /// The first planned time after `instant`.
    pub fn next(&self, instant: i64, offsets: Offsets) -> Option<i64> {
        let zone = Zone::new(offsets);
        let found = self.0.find_next_occurrence(&Zoned::at(instant, &zone)?, false);
        Some(found.ok()?.instant)
    }

    /// The last planned time at or before `instant`.
    pub fn latest(&self, instant: i64, offsets: Offsets) -> Option<i64> {
        let zone = Zone::new(offsets);
        let found = self.0.find_previous_occurrence(&Zoned::at(instant, &zone)?, true);
        Some(found.ok()?.instant)
    }
}
