//! The clock and the scheduler of one simulated process.

use super::Timeline;
use futures_util::FutureExt;
use ipc_mutex_core::clock::{SIMULATED, Simulated};
use ipc_mutex_core::time::Moment;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Wake, Waker};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::LocalSet;

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

pub struct Machine {
    timeline: Rc<Timeline>,
    /// The clock's seconds in a true second.
    rate: f64,
    /// The clock at true time 0.
    origin: Moment,
    paused_until: Cell<Duration>,
    has_crashed: Cell<bool>,
    tasks: RefCell<LocalSet>,
    woken: Arc<Woken>,
}

impl Machine {
    pub fn new(timeline: Rc<Timeline>, rate: f64) -> Rc<Self> {
        Rc::new(Self {
            origin: Moment(0) + timeline.span(&[1_000_000]),
            timeline,
            rate,
            paused_until: Cell::default(),
            has_crashed: Cell::new(false),
            tasks: RefCell::default(),
            woken: Arc::default(),
        })
    }

    /// Calls `start`, whose `spawn_local` then adds tasks to this machine.
    pub fn enter<T>(self: &Rc<Self>, start: impl FnOnce() -> T) -> T {
        let _entered = self.tasks.borrow().enter();
        self.woken.wake_by_ref();
        self.as_running(start)
    }

    fn as_running<T>(self: &Rc<Self>, work: impl FnOnce() -> T) -> T {
        let outer = SIMULATED.replace(Some(self.clone()));
        let outcome = work();
        SIMULATED.set(outer);
        outcome
    }

    /// Runs the tasks until all wait. That takes no time.
    pub fn run(self: &Rc<Self>) {
        while self.woken.0.load(Relaxed) && self.timeline.now() >= self.paused_until.get() {
            self.woken.0.store(false, Relaxed);
            let waker = Waker::from(self.woken.clone());
            let _ = self.as_running(|| self.tasks.borrow_mut().poll_unpin(&mut Context::from_waker(&waker)));
        }
    }

    /// Stops the tasks, but not the clock.
    pub fn pause(&self, span: Duration) {
        self.paused_until.set(self.timeline.now() + span);
        self.timeline.after(span, || {});
    }

    /// Messages that are on their way still arrive.
    pub fn crash(&self) {
        self.has_crashed.set(true);
        self.tasks.take();
    }

    pub fn has_crashed(&self) -> bool {
        self.has_crashed.get()
    }
}

impl Simulated for Machine {
    fn now(&self) -> Moment {
        Moment(self.origin.0 + (self.timeline.now().as_nanos() as f64 * self.rate) as u64)
    }

    /// Rings at the next whole millisecond, as tokio's timers do.
    fn alarm(&self, span: Duration) -> oneshot::Receiver<()> {
        let ((ring, alarm), now) = (oneshot::channel(), self.timeline.now());
        let end = Duration::from_millis((now + span.div_f64(self.rate)).as_millis() as u64 + 1);
        self.timeline.after(end - now, || ring.send(()).unwrap_or(()));
        alarm
    }

    fn part_of(&self, span: Duration) -> Duration {
        span.mul_f64(self.timeline.fraction())
    }
}
