//! The statements of `dbos backup`, of `dbos snapshot`, of `dbos cluster check` and of a purge.

use crate::DataType::{self, Bool, Bytea, Int8, Text};

/// Each step is a transaction of its own, and may be repeated unless it creates or removes a
/// snapshot. All but those of a snapshot's hold need a superuser.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Returns the name by which a store knows this cluster, which a restored copy does not share,
    /// and the id of the backup that was restored into it.
    Identify,
    /// Chooses the backup's commit stamp, and returns the catalogue and the sequences of that time.
    Snapshot,
    /// Makes all nodes retain the row versions of a stamp for two more minutes.
    Hold,
    /// Ends the hold of a stamp.
    Release,
    /// Takes a stamp, a partition and a key. Returns rows that have not changed since the stamp,
    /// and the key to resume at. Partition -1 is the system group.
    UnchangedRows,
    /// Takes a stamp, a partition and a cursor, which is empty at first. Returns rows that were
    /// changed or deleted since the stamp, and the next cursor. It must follow the last
    /// `UnchangedRows` of the partition.
    ReplacedRows,
    /// Takes the snapshot's catalogue. Fails if DDL has removed some of its rows since.
    Check,
    /// Takes a `Subscription`, and returns `Buffers`. These steps pass the types of `changes` as JSON.
    Subscribe,
    /// Returns a `Cut` at the present time, or NULL if a partition cannot give one promptly.
    Cut,
    /// Takes a `ChangeRequest`. Returns changes and the position after them, which is NULL within a
    /// large entry. Both are NULL if the node cannot serve the request.
    Changes,
    /// Takes the backup's id and its first unused object id, and marks a new cluster as being
    /// restored. Returns true if that backup is restored already.
    BeginRestore,
    /// Takes the backup's id and records.
    RestoreRows,
    /// Takes the backup's id, its catalogue, and the later erasures as JSON. It repeats those, and
    /// makes the restored rows visible.
    FinishRestore,
    /// Takes a backup's stamp and its directory, and records them for `dbos forget`.
    Register,
    /// Starts to remove all overwritten and deleted data from the nodes' files. Returns an id.
    BeginPurge,
    /// Takes the id of a purge that this connection has begun. Returns its progress as JSON.
    PurgeStatus,
    /// Returns the tables of all databases as JSON.
    ListTables,
    /// Takes a table's id and a cursor, which is empty at first. Verifies some of its rows and
    /// index entries, and returns a report as JSON and the next cursor.
    VerifyTable,
    /// Takes a name, and a lifetime in seconds or NULL. Returns the stamp.
    CreateSnapshot,
    /// Takes a name.
    RemoveSnapshot,
    /// Takes the seconds between two snapshots, their number, and their percentage of the disk.
    /// 0 seconds end the schedule, and NULL leaves it alone. Returns the schedule.
    ScheduleSnapshots,
    /// Takes a time or a snapshot's name, and a random id. Keeps that moment readable for two more
    /// minutes if it can, and returns its stamp.
    HoldMoment,
    /// Takes the id of a hold.
    ReleaseMoment,
    /// Takes erasures as JSON and a stamp, which is 0 at first. Repeats the erasures in the next
    /// snapshot after that stamp, and returns its stamp, or NULL at the end.
    EraseInSnapshot,
}

impl Step {
    pub const ALL: [Self; 24] = [
        Self::Identify,
        Self::Snapshot,
        Self::Hold,
        Self::Release,
        Self::UnchangedRows,
        Self::ReplacedRows,
        Self::Check,
        Self::Subscribe,
        Self::Cut,
        Self::Changes,
        Self::BeginRestore,
        Self::RestoreRows,
        Self::FinishRestore,
        Self::Register,
        Self::BeginPurge,
        Self::PurgeStatus,
        Self::ListTables,
        Self::VerifyTable,
        Self::CreateSnapshot,
        Self::RemoveSnapshot,
        Self::ScheduleSnapshots,
        Self::HoldMoment,
        Self::ReleaseMoment,
        Self::EraseInSnapshot,
    ];

    pub fn text(self) -> &'static str {
        match self {
            Self::Identify => "BACKUP IDENTIFY",
            Self::Snapshot => "BACKUP SNAPSHOT",
            Self::Hold => "BACKUP HOLD $1",
            Self::Release => "BACKUP RELEASE $1",
            Self::UnchangedRows => "BACKUP UNCHANGED ROWS $1, $2, $3",
            Self::ReplacedRows => "BACKUP REPLACED ROWS $1, $2, $3",
            Self::Check => "BACKUP CHECK $1",
            Self::Subscribe => "BACKUP SUBSCRIBE $1",
            Self::Cut => "BACKUP CUT",
            Self::Changes => "BACKUP CHANGES $1",
            Self::BeginRestore => "RESTORE BEGIN $1, $2",
            Self::RestoreRows => "RESTORE ROWS $1, $2",
            Self::FinishRestore => "RESTORE FINISH $1, $2, $3",
            Self::Register => "BACKUP REGISTER $1, $2",
            Self::BeginPurge => "PURGE BEGIN",
            Self::PurgeStatus => "PURGE STATUS $1",
            Self::ListTables => "CHECK TABLES",
            Self::VerifyTable => "CHECK TABLE $1, $2",
            Self::CreateSnapshot => "SNAPSHOT CREATE $1, $2",
            Self::RemoveSnapshot => "SNAPSHOT REMOVE $1",
            Self::ScheduleSnapshots => "SNAPSHOT SCHEDULE $1, $2, $3",
            Self::HoldMoment => "SNAPSHOT HOLD $1, $2",
            Self::ReleaseMoment => "SNAPSHOT RELEASE $1",
            Self::EraseInSnapshot => "SNAPSHOT ERASE $1, $2",
        }
    }

    pub fn params(self) -> &'static [DataType] {
        match self {
            Self::Identify | Self::Snapshot | Self::BeginPurge | Self::Cut | Self::ListTables => {
                &[]
            }
            Self::VerifyTable => &[Int8, Bytea],
            Self::Hold | Self::Release | Self::PurgeStatus | Self::ReleaseMoment => &[Int8],
            Self::UnchangedRows | Self::ReplacedRows => &[Int8, Int8, Bytea],
            Self::Check => &[Bytea],
            Self::BeginRestore
            | Self::CreateSnapshot
            | Self::HoldMoment
            | Self::EraseInSnapshot => &[Text, Int8],
            Self::Subscribe | Self::Changes | Self::RemoveSnapshot => &[Text],
            Self::ScheduleSnapshots => &[Int8, Int8, Int8],
            Self::RestoreRows => &[Text, Bytea],
            Self::FinishRestore => &[Text, Bytea, Text],
            Self::Register => &[Int8, Text],
        }
    }

    /// The columns of the one row that the step returns.
    pub fn columns(self) -> &'static [(&'static str, DataType)] {
        match self {
            Self::Identify => &[("cluster", Text), ("restored", Text)],
            Self::Snapshot => &[
                ("stamp", Int8),
                ("partitions", Int8),
                ("catalogue", Bytea),
                ("sequences", Bytea),
            ],
            Self::UnchangedRows | Self::ReplacedRows => &[("records", Bytea), ("resume", Bytea)],
            Self::BeginRestore => &[("finished", Bool)],
            Self::BeginPurge => &[("id", Int8)],
            Self::Subscribe | Self::Cut | Self::PurgeStatus => &[("report", Text)],
            Self::Changes => &[("changes", Bytea), ("position", Text)],
            Self::ListTables => &[("tables", Text)],
            Self::VerifyTable => &[("report", Text), ("resume", Bytea)],
            Self::CreateSnapshot => &[("stamp", Int8)],
            Self::EraseInSnapshot => &[("stamp", Int8), ("unsearched", Text)],
            Self::HoldMoment => &[("stamp", Int8), ("is_held", Bool)],
            Self::ScheduleSnapshots => &[("every_s", Int8), ("keep", Int8), ("disk_percent", Int8)],
            Self::RemoveSnapshot
            | Self::ReleaseMoment
            | Self::Hold
            | Self::Release
            | Self::Check
            | Self::RestoreRows
            | Self::FinishRestore
            | Self::Register => &[("done", Bool)],
        }
    }

    pub fn is_of_snapshots(self) -> bool {
        self.text().starts_with("SNAPSHOT")
    }

    pub fn is_restore(self) -> bool {
        matches!(
            self,
            Self::BeginRestore | Self::RestoreRows | Self::FinishRestore
        )
    }
}
