//! Addresses that take turns.

use super::*;

#[tokio::test]
async fn a_silent_address_and_an_unreachable_one_leave_time_for_the_next() {
    let attempt = |turn| async move {
        match turn {
            0 => pending().await,
            1 => Err(Error::new(Kind::Connect, "refused")),
            _ => Ok(turn),
        }
    };
    assert_eq!(staggered(3, Duration::ZERO, attempt).await, Ok(2));
}
