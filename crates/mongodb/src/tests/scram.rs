use crate::client::scram::{KeyCache, Scram};
use crate::options::Mechanism;
use ipc_mutex_core::fuzz::fuzz;

fn scram(user: &str, password: &str) -> Scram {
    Scram::new(Mechanism::ScramSha256, user, password, "ours".into()).unwrap()
}

/// The test vectors of the drivers' specification of authentication.
#[tokio::test]
async fn both_mechanisms_prove_the_password_and_check_the_server() {
    let cache = KeyCache::default();
    for (mechanism, nonce, rest, ours, theirs) in [
        (
            Mechanism::ScramSha1,
            "fyko+d2lbbFgONRv9qkxdawL",
            "Ho+Vgk7qvUOKUwuWLIWg4l/9SraGMHEE,s=rQ9ZY3MntBeuP3E1TDVC4w==,i=10000",
            ",p=MC2T8BvbmWRckDw8oWl5IVghwCY=",
            "v=UMWeI25JD1yNYZRMpZ4VHvhZ9e0=",
        ),
        (
            Mechanism::ScramSha256,
            "rOprNGfwEbeRWgbNEkqO",
            "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096",
            ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
            "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
        ),
    ] {
        let scram = Scram::new(mechanism, "user", "pencil", nonce.into()).unwrap();
        let proof = scram.prove(&format!("r={nonce}{rest}"), &cache).await.unwrap();
        assert!(proof.message.ends_with(ours), "{}", proof.message);
        assert_eq!(proof.verify_server(theirs), Ok(()));
        for forged in ["", "v=", &theirs.replace('R', "S")] {
            assert!(proof.verify_server(forged).is_err());
        }
    }
}

#[test]
fn a_password_is_normalized_but_a_user_is_only_escaped() {
    assert_eq!(scram("\u{2168},=", "x").first_message(), "n,,n=\u{2168}=2C=3D,r=ours");
    let [one, other] =
        ["\u{2168}", "I\u{ad}X"].map(|password| scram("u", password).read_challenge("r=ours1,s=AAAA,i=4096").unwrap());
    assert!(one == other);
}

#[test]
fn a_challenge_needs_our_nonce_and_a_sane_iteration_count() {
    for challenge in [
        "r=other,s=AAAA,i=4096",
        "r=ours1,s=AAAA,i=4095",
        "r=ours1,s=AAAA,i=4000000000",
    ] {
        assert!(scram("u", "p").read_challenge(challenge).is_none(), "{challenge}");
    }
}

#[test]
fn whatever_stands_in_a_challenge_it_is_read_or_refused() {
    let scram = scram("u", "p");
    fuzz("r=ours1,s=AAAA,i=4096", 1000, |bytes| {
        drop(scram.read_challenge(&String::from_utf8_lossy(bytes)))
    });
}
