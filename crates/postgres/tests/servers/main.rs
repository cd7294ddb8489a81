//! Tests that start servers. The path of each such test contains `with_servers`, so that a run without servers can skip it.

mod with_servers;
