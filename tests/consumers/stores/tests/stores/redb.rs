//! redb 4.1.0 saves a header that describes a longer file with the same sync as the new length.
//! 5.0.1 does not.

use peer::prelude::*;

use crate::assert_reports;

macro_rules! adapter {
    ($module:ident, $redb:ident) => {
        mod $module {
            use peer::exploration::{Acks, Coverage, CrashState, Exploration};
            use peer::prelude::*;
            use $redb::{Database, ReadableTable, TableDefinition};

            const ROWS: TableDefinition<u32, &[u8]> = TableDefinition::new("rows");
            /// Later commits overwrite the rows of earlier ones, so that pages are reused.
            const KEYS: u32 = 100;

            #[remote]
            fn commit_rows(commits: u32, acks: Acks<u32>) -> peer::Result {
                let db = Database::create("db")?;
                for commit in 0..commits {
                    let tx = db.begin_write()?;
                    tx.open_table(ROWS)?
                        .insert(commit % KEYS, &*crate::value(commit))?;
                    tx.commit()?;
                    acks.record(commit);
                }
                Ok(())
            }

            /// The commit after the acknowledged ones may be there, too.
            #[remote]
            fn verify(commits: u32) -> peer::Result {
                let db = Database::create("db")?;
                let tx = db.begin_write()?;
                for commit in commits.saturating_sub(KEYS)..commits {
                    let row = tx
                        .open_table(ROWS)?
                        .get(commit % KEYS)?
                        .ok_or("a row is lost")?
                        .value()
                        .to_vec();
                    assert!(
                        row == crate::value(commit)
                            || (commit + KEYS == commits && row == crate::value(commits))
                    );
                }
                Ok(tx.commit()?)
            }

            pub(super) async fn explore(node: &Peer, commits: u32) -> peer::Result<Coverage> {
                node.call(verify, (0,)).await?;
                let workload = async |acks| {
                    Ok(node
                        .call(commit_rows, (commits, acks))
                        .timeout(peer::UNLIMITED)
                        .await?)
                };
                let check = async |state: CrashState<u32>| {
                    Ok(state
                        .start()
                        .await?
                        .call(verify, (state.acknowledged().len() as u32,))
                        .await?)
                };
                Exploration::new(node)
                    .seed(1)
                    .budget(peer::UNLIMITED)
                    .run(workload, check)
                    .await
            }
        }
    };
}

adapter!(old, redb4);
adapter!(new, redb5);

#[peer_test(nodes = 1, disks, timetrap = "10m")]
async fn redb_4_1_0_does_not_survive_a_lost_growth(nodes: Nodes) {
    assert_reports(
        old::explore(&nodes[0], 100).await.unwrap_err(),
        &["at redb-4.1.0/src/", "lost its growth"],
    );
}

#[peer_test(nodes = 1, disks, timetrap = "25m")]
async fn redb_5_0_1_survives_5000_states(nodes: Nodes) -> peer::Result {
    let coverage = new::explore(&nodes[0], 160).await?;
    assert!(coverage.checked() >= 5000, "{coverage}");
    Ok(())
}
