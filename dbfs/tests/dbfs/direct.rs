//! Direct writes: no other call shows their unrecorded blocks, and a late block is refused.

use std::time::SystemTime;

use bytes::Bytes;
use dbfs::posix::{BlockClaim, Changes, Extension, History, Mark, Session, Volume, WriteEffects};
use dbfs::{FileSystem, Kind, NewUser, Tree};
use dbos_client::{Client, first_field};
use testkit::sql::query;
use testkit::{Engine, engines};

use crate::stopped_client::stop_at;

const BLOCK: i32 = 16;
const OLD: [u8; 40] = [1; 40];
const NEW: [u8; 200] = [9; 200];
static NEW_BYTES: Bytes = Bytes::from_static(&NEW);
const END_ALL: &str = "SELECT fs.end_idle_claim('0 seconds')";

/// The parallel file `/f` of a new user, with the content `OLD`.
struct File {
    client: Client,
    tree: Tree,
    volume: Volume,
    inode: i64,
}

impl File {
    async fn create(client: &Client, user: &str) -> Self {
        let files = FileSystem::new(client.clone());
        files.create_user(NewUser::named(user)).await.unwrap();
        let tree = files.tree(user).await.unwrap();
        tree.create("/f", Kind::Parallel, Some(BLOCK))
            .await
            .unwrap();
        tree.write("/f", 0, &OLD).await.unwrap();
        Self {
            client: client.clone(),
            volume: Volume::new(tree.clone()),
            inode: tree.stat("/f").await.unwrap().file_id,
            tree,
        }
    }

    async fn claim_end(&self) -> BlockClaim {
        let claim = self.volume.claim_end(self.inode, None).await;
        claim.unwrap().unwrap()
    }

    async fn content(&self) -> Vec<u8> {
        self.tree.read_all("/f").await.unwrap().into()
    }

    /// The stored blocks that have a byte of `NEW`.
    async fn new_blocks(&self) -> usize {
        let sql = "SELECT data FROM parallel_file WHERE file_id = $1";
        let rows = self.client.read_all(sql, &[&self.inode]).await.unwrap();
        let is_new = |data: Vec<u8>| data.contains(&NEW[0]);
        rows.iter().filter(|row| is_new(row.get(0))).count()
    }

    async fn end_idle_claims(&self) {
        while first_field(&self.client.read_all(END_ALL, &[]).await.unwrap()).unwrap() {}
    }
}

async fn installed(engine: &Engine) -> Client {
    let client = engine.client().await.unwrap();
    dbfs::install(&client).await.unwrap();
    client
}

async fn record(volume: &Volume, claim: &BlockClaim, offset: i64) -> dbos_client::Result<bool> {
    let recorded = record_with(volume, claim, offset, None).await?;
    Ok(recorded.is_some())
}

async fn record_with(
    volume: &Volume,
    claim: &BlockClaim,
    offset: i64,
    mark: Option<Mark>,
) -> dbos_client::Result<Option<Mark>> {
    let effects = WriteEffects {
        written: SystemTime::now(),
        drops_capability: false,
        drops_set_id: false,
    };
    let extension = Extension {
        claim,
        offset,
        data: &NEW,
        mark,
    };
    volume
        .record_extension(extension, effects, None, &History::default())
        .await
}

#[tokio::test]
async fn extensions_become_visible_in_their_order() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = installed(&engine).await;
        let file = File::create(&client, "u").await;
        assert_eq!(
            file.volume.claim_end(file.inode, Some(39)).await.unwrap(),
            None
        );
        let claim = file.claim_end().await;
        for offset in [440, 240, 40] {
            assert!(file.volume.put_blocks(&claim, offset, &NEW_BYTES).await);
        }
        assert_eq!(file.content().await, OLD);
        assert_eq!(dbfs::posix::check(&client).await.unwrap(), []);
        assert!(!record(&file.volume, &claim, 240).await.unwrap());
        for offset in [40, 240] {
            assert!(record(&file.volume, &claim, offset).await.unwrap());
        }
        let expected = [&OLD[..], &NEW, &NEW].concat();
        let whole = client.read_all("SELECT fs.read_file('u', '/f')", &[]).await;
        assert_eq!(whole.unwrap()[0].get::<_, Vec<u8>>(0), expected);
        file.volume.end_claim(&claim).await.unwrap();
        assert_eq!(file.content().await, expected);
        assert_eq!(file.new_blocks().await, 26);
        assert_eq!(dbfs::posix::check(&client).await.unwrap(), []);
    }
}

/// Each runs on `/f` of the user `$U`, whose home is `$H`, while its inode `$I` has unrecorded blocks.
const OTHER_CHANGES: [&str; 13] = [
    "dbfs_write_parallel($H, $U, '/', 'f', 300, 'x')",
    "dbfs_write_parallel($H, $U, '/', 'f', NULL, 'x')",
    "dbfs_truncate_parallel($H, $U, '/', 'f', 300)",
    "dbfs_truncate_parallel($H, $U, '/', 'f', 10)",
    "dbfs_delete_parallel($H, $U, '/', 'f')",
    "dbfs_empty($H, $U, '/', 'f', 'old', fs.fresh_number())",
    "dbfs_shorten($H, $U, '/', 'f', 300)",
    "dbfs_set_block_size($H, $U, '/', 'f', 7)",
    "dbfs_give($H, $U, '/', 'f', $H, $U, '', '', '/', 'g')",
    "fs.write_file($U, '/f', 'x')",
    "fs.write_parallel($H, $U, $I, NULL, '{100}', ARRAY['x'::bytea], now())",
    "fs.set_attributes($H, $U, $I, NULL, NULL, NULL, 300, NULL, NULL, NULL, NULL)",
    "fs.punch($H, $U, $I, NULL, 0, 16)",
];

/// The changes after which a stalled writer's blocks exist, or can still be stored or recorded.
async fn changes_that_keep_blocks(
    engine: &Engine,
    client: &Client,
    round: &str,
) -> Vec<&'static str> {
    let sql = engine.connect().await.unwrap();
    let mut found = Vec::new();
    for (number, change) in OTHER_CHANGES.into_iter().enumerate() {
        let user = format!("{round}{number}");
        let file = File::create(client, &user).await;
        let claim = file.claim_end().await;
        assert!(file.volume.put_blocks(&claim, 40, &NEW_BYTES).await);
        let call = (change.replace("$H", &file.tree.home().to_string()))
            .replace("$U", &format!("'{user}'"))
            .replace("$I", &file.inode.to_string());
        query(&sql, &format!("SELECT {call}")).await;
        if file.volume.put_blocks(&claim, 240, &NEW_BYTES).await
            || record(&file.volume, &claim, 40).await.unwrap_or(false)
            || file.new_blocks().await > 0
        {
            found.push(change);
        }
    }
    found
}

#[tokio::test]
async fn any_other_change_deletes_unrecorded_blocks_and_refuses_late_ones() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = installed(&engine).await;
        assert_eq!(
            changes_that_keep_blocks(&engine, &client, "right").await,
            [""; 0]
        );
        assert_eq!(dbfs::posix::check(&client).await.unwrap(), []);

        let bug = "CREATE OR REPLACE FUNCTION fs.end_claims(in_home int8, in_user text, in_inode int8) \
                   RETURNS void LANGUAGE plpgsql AS 'BEGIN END'";
        client.script(bug).await.unwrap();
        assert_eq!(
            changes_that_keep_blocks(&engine, &client, "wrong").await,
            OTHER_CHANGES
        );
    }
}

#[tokio::test]
async fn a_writer_that_dies_at_any_step_leaves_all_or_nothing_and_no_block() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = installed(&engine).await;
        for stop in 0.. {
            let file = File::create(&client, &format!("u{stop}")).await;
            let dying = Volume::new(file.tree.clone().with_hook(stop_at(stop).0));
            let mut is_recorded = false;
            let mut has_ended = false;
            if let Ok(Some(claim)) = dying.claim_end(file.inode, Some(40)).await {
                is_recorded = dying.put_blocks(&claim, 40, &NEW_BYTES).await
                    && record(&dying, &claim, 40).await.is_ok();
                has_ended = dying.end_claim(&claim).await.is_ok();
            }
            let mut expected = [&OLD[..], if is_recorded { &NEW } else { &[] }].concat();
            assert_eq!(file.content().await, expected, "step {stop}");
            file.end_idle_claims().await;
            assert_eq!(file.new_blocks().await, if is_recorded { 13 } else { 0 });
            let longer = Changes {
                size: Some(500),
                ..Changes::default()
            };
            (file.volume.set_attributes(file.inode, longer, None).await).unwrap();
            expected.resize(500, 0);
            assert_eq!(file.content().await, expected, "step {stop}");
            if has_ended {
                assert_eq!(stop as usize, client.topology().leaders.len().min(12) + 4);
                break;
            }
        }
        let left =
            "SELECT (SELECT count(*) FROM fs.block_claim) + (SELECT count(*) FROM fs.block_permit)";
        assert_eq!(
            client.read_all(left, &[]).await.unwrap()[0].get::<_, i64>(0),
            0
        );
    }
}

/// A repartitioning can put the keys of one request into several partitions.
#[tokio::test]
async fn blocks_of_other_partitions_than_the_permits_reach_their_own() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = installed(&engine).await;
        let file = File::create(&client, "u").await;
        file.claim_end().await;
        let sql = engine.connect().await.unwrap();
        let claim = query(&sql, "SELECT claim_id FROM fs.block_claim").await;
        let inode = file.inode;
        let put = format!(
            "SELECT fs.put_blocks(0, {claim}, {inode}, '{{0,1,2,3}}', '{{5,6,7,8}}', '{{a,b,c,d}}')"
        );
        assert_eq!(query(&sql, &put).await, "t");
        for key in 0..4 {
            let block = format!(
                "SELECT block_no FROM parallel_file WHERE block_key = {key} AND file_id = {inode}"
            );
            assert_eq!(query(&sql, &block).await, (key + 5).to_string());
        }
    }
}

#[tokio::test]
async fn a_quota_and_an_expired_mount_refuse_the_record() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = installed(&engine).await;
        let file = File::create(&client, "u").await;
        let claim = file.claim_end().await;
        assert!(file.volume.put_blocks(&claim, 40, &NEW_BYTES).await);
        let effects = WriteEffects {
            written: SystemTime::now(),
            drops_capability: false,
            drops_set_id: false,
        };
        let extension = Extension {
            claim: &claim,
            offset: 40,
            data: &NEW,
            mark: None,
        };
        let fenced = file
            .volume
            .record_extension(extension, effects, Some(77), &History::default())
            .await;
        assert_eq!(fenced.unwrap_err().sqlstate(), Some("FS005"));
        let quota = "SELECT fs.set_quota(home, user_name, 100) FROM fs_user";
        client.script(quota).await.unwrap();
        let refused = record(&file.volume, &claim, 40).await.unwrap_err();
        assert_eq!(refused.sqlstate(), Some("FS122"));
        assert_eq!(file.content().await, OLD);
    }
}

#[tokio::test]
async fn a_block_writer_writes_what_a_transaction_would() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = installed(&engine).await;
        let file = File::create(&client, "u").await;
        let mut writer = file.tree.block_writer("/f").await.unwrap();
        let mut expected = OLD.to_vec();
        let claims = async || {
            let rows = client
                .read_all("SELECT count(*) FROM fs.block_claim", &[])
                .await;
            rows.unwrap()[0].get::<_, i64>(0)
        };
        // The offset and the length of a write, and whether it is direct.
        let writes = [
            (0, 32, 1),
            (32, 16, 0),
            (16, 32, 1),
            (5, 16, 0),
            (160, 16, 0),
            (64, 16, 1),
        ];
        for (byte, (offset, length, direct)) in (2..).zip(writes) {
            let version = file.tree.stat("/f").await.unwrap().version;
            writer
                .write(offset as i64, vec![byte; length].into())
                .await
                .unwrap();
            expected.resize(expected.len().max(offset + length), 0);
            expected[offset..offset + length].fill(byte);
            assert_eq!(file.content().await, expected);
            assert!(file.tree.stat("/f").await.unwrap().version > version);
            assert_eq!(claims().await, direct, "{offset}");
        }
        // The writer does not know that its claim has ended.
        file.tree.truncate("/f", 10).await.unwrap();
        writer.write(64, vec![8; 16].into()).await.unwrap();
        assert_eq!(
            file.content().await,
            [&expected[..10], &[0; 54], &[8; 16]].concat()
        );
        writer.close().await.unwrap();
        assert_eq!(dbfs::posix::check(&client).await.unwrap(), []);
    }
}

#[tokio::test]
async fn many_pieces_of_one_file_are_written_in_their_order() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = installed(&engine).await;
        let tree = File::create(&client, "u").await.tree;
        tree.create("/g", Kind::Localized, Some(4)).await.unwrap();
        let cases: [&[(i64, &str)]; 5] = [
            &[(8, "aaaa"), (0, "bbbb")],
            &[(4, "aaaa"), (4, "bbbb")],
            &[(5, "x"), (4, "aaaa"), (6, "y")],
            &[(0, "aaaa"), (12, "bbbb")],
            &[(0, "aaaa"), (4, "")],
        ];
        for pieces in cases {
            tree.truncate("/g", 0).await.unwrap();
            let mut expected = b"............".to_vec();
            tree.write("/g", 0, &expected).await.unwrap();
            let write = |(offset, text): &(i64, &'static str)| ("/g", *offset, text.as_bytes());
            tree.write_many(&Vec::from_iter(pieces.iter().map(write)))
                .await
                .unwrap();
            for (offset, text) in pieces {
                let range = *offset as usize..*offset as usize + text.len();
                expected.resize(expected.len().max(range.end), 0);
                expected[range].copy_from_slice(text.as_bytes());
            }
            assert_eq!(tree.read_all("/g").await.unwrap(), expected, "{pieces:?}");
        }
    }
}

#[tokio::test]
async fn many_pieces_of_several_files_are_written_in_their_order() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = installed(&engine).await;
        let tree = File::create(&client, "u").await.tree;
        let paths = ["/a", "/b", "/c"];
        let mut expected = paths.map(|_| vec![0; 400]);
        for path in paths {
            tree.create(path, Kind::Localized, Some(4)).await.unwrap();
            tree.write(path, 0, &expected[0]).await.unwrap();
        }
        let bytes = Vec::from_iter(0..=255_u8);
        // Distinct blocks at first, then repeated ones, and then also parts of blocks.
        let pieces = (0..200).map(|n| match n {
            0..100 => (n % 3, n * 4, 4),
            100..150 => (n % 3, n % 4 * 4, 4),
            _ => (n % 3, n % 5 * 2, 3 + n % 2),
        });
        let mut writes = Vec::new();
        for (n, (file, offset, length)) in pieces.enumerate() {
            let data = &bytes[n..n + length];
            expected[file][offset..offset + length].copy_from_slice(data);
            writes.push((paths[file], offset as i64, data));
        }
        tree.write_many(&writes).await.unwrap();
        for (path, content) in paths.into_iter().zip(expected) {
            assert_eq!(tree.read_all(path).await.unwrap(), content, "{path}");
        }
    }
}

#[tokio::test]
async fn writers_notice_what_a_rollback_has_taken() {
    for engine in engines() {
        let engine = engine.unwrap();
        let client = installed(&engine).await;
        let file = File::create(&client, "u").await;
        let claim = file.claim_end().await;
        assert!(
            file.volume
                .put_blocks(&claim, 40, &NEW.to_vec().into())
                .await
        );
        let lose_blocks = format!("DELETE FROM parallel_file WHERE block_no * {BLOCK} >= 40");
        client.script(&lose_blocks).await.unwrap();
        assert!(!record(&file.volume, &claim, 40).await.unwrap());
        assert_eq!(file.content().await, OLD);

        // The mark of one record serves the next, unless a rollback has taken it.
        for offset in [40, 240, 440] {
            assert!(file.volume.put_blocks(&claim, offset, &NEW_BYTES).await);
        }
        let record_at = |offset, mark| record_with(&file.volume, &claim, offset, mark);
        let first = record_at(40, None).await.unwrap().unwrap();
        let second = record_at(240, Some(first)).await.unwrap().unwrap();
        assert!(record_at(440, Some(first)).await.unwrap().is_none());
        assert!(record_at(440, Some(second)).await.unwrap().is_some());

        let mut writer = file.tree.block_writer("/f").await.unwrap();
        writer.write(1, vec![1].into()).await.unwrap();
        let session = Session::join(file.volume.clone(), "copy".into())
            .await
            .unwrap();
        let (copy, _counter) = file.volume.in_steps(&session).await.unwrap();
        let step = || copy.set_xattr(file.inode, b"user.a", Some(b"b"), None);
        step().await.unwrap();
        step().await.unwrap();
        client
            .script("UPDATE directory SET version = version - 1")
            .await
            .unwrap();
        assert_eq!(step().await.unwrap_err().sqlstate(), Some("FS116"));
        let refused = writer.write(1, vec![2].into()).await.unwrap_err();
        assert_eq!(refused.sqlstate(), Some("FS116"));
    }
}
