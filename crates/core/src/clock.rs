//! The clocks of the machine, read in one place.

use crate::time::Moment;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Now, on a clock that never jumps and counts the time a machine is suspended (`Instant` does so on Windows only).
pub fn now() -> Moment {
    #[cfg(feature = "testing")]
    if let Some(now) = STOPPED.get().or_else(|| simulated(|clock| clock.now())) {
        return now;
    }
    #[cfg(any(target_os = "linux", target_os = "macos"))]
    {
        #[cfg(target_os = "linux")]
        let clock = libc::CLOCK_BOOTTIME;
        // This is `mach_continuous_time`.
        #[cfg(target_os = "macos")]
        let clock = libc::CLOCK_MONOTONIC_RAW;
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: the pointer is to a local of the right type, which the call fills in.
        let status = unsafe { libc::clock_gettime(clock, &mut time) };
        assert_eq!(status, 0, "the clock exists since Linux 2.6.39 and macOS 10.12");
        Moment(time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64)
    }
    #[cfg(not(any(target_os = "linux", target_os = "macos")))]
    {
        use std::sync::OnceLock;
        use std::time::Instant;
        static START: OnceLock<Instant> = OnceLock::new();
        let start = *START.get_or_init(Instant::now);
        Moment(u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }
}

/// Ends after this time.
pub async fn sleep(span: Duration) {
    #[cfg(feature = "testing")]
    if let Some(alarm) = simulated(|clock| clock.alarm(span)) {
        return alarm.await.unwrap();
    }
    #[cfg(feature = "testing")]
    if STOPPED.get().is_some() {
        let mut passed = PASSED.with(tokio::sync::watch::Sender::subscribe);
        let end = *passed.borrow() + span;
        // Its sender lives as long as the thread.
        let _ = passed.wait_for(|passed| *passed >= end).await;
        return;
    }
    tokio::time::sleep(span).await;
}

#[cfg(feature = "testing")]
thread_local! {
    static STOPPED: std::cell::Cell<Option<Moment>> = const { std::cell::Cell::new(None) };
    static PASSED: tokio::sync::watch::Sender<Duration> = tokio::sync::watch::Sender::new(Duration::ZERO);
    /// The clock of the simulated process that runs on this thread.
    pub static SIMULATED: std::cell::RefCell<Option<std::rc::Rc<dyn Simulated>>> = const { std::cell::RefCell::new(None) };
}

/// Replaces [`now`], [`sleep`] and [`part_of`].
#[cfg(feature = "testing")]
pub trait Simulated {
    fn now(&self) -> Moment;
    fn alarm(&self, span: Duration) -> tokio::sync::oneshot::Receiver<()>;
    fn part_of(&self, span: Duration) -> Duration;
}

#[cfg(feature = "testing")]
fn simulated<T>(read: impl FnOnce(&dyn Simulated) -> T) -> Option<T> {
    SIMULATED.try_with(|clock| clock.borrow().as_deref().map(read)).ok()?
}

/// While the clock stands still, lets those go on who sleep for no longer than this.
#[cfg(feature = "testing")]
pub fn pass(span: Duration) {
    PASSED.with(|passed| passed.send_modify(|passed| *passed += span));
}

/// From here on it is `now` on this thread, until it is something else; `None`: until the clock goes on.
#[cfg(feature = "testing")]
pub fn stop_at(now: impl Into<Option<Moment>>) {
    STOPPED.set(now.into());
}

/// Milliseconds since 1970 on the wall clock, which jumps: for people to read and to seed fencing tokens, never for
/// deadlines.
pub fn wall_ms() -> u64 {
    // Stands still while a test controls the time, so that each run stores the same values.
    #[cfg(feature = "testing")]
    if STOPPED.get().is_some() || simulated(|_| ()).is_some() {
        return 1_700_000_000_000;
    }
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |span| u64::try_from(span.as_millis()).unwrap_or(u64::MAX))
}

/// [`wall_ms`], some milliseconds off and several times cheaper where the system has such a clock.
pub fn coarse_wall_ms() -> u64 {
    #[cfg(target_os = "linux")]
    {
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: the pointer is to a local of the right type, which the call fills in.
        if unsafe { libc::clock_gettime(libc::CLOCK_REALTIME_COARSE, &mut time) } == 0 {
            return time.tv_sec as u64 * 1_000 + time.tv_nsec as u64 / 1_000_000;
        }
    }
    wall_ms()
}

/// A random part of `span`, so that those who begin in the same moment do not go on in step.
pub fn part_of(span: Duration) -> Duration {
    #[cfg(feature = "testing")]
    if let Some(part) = simulated(|clock| clock.part_of(span)) {
        return part;
    }
    // Without randomness they do, which is only slower.
    let random = getrandom::u32().unwrap_or(u32::MAX / 2);
    span.mul_f64(f64::from(random) / f64::from(u32::MAX))
}
