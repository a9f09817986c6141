//! The result of an analytics run, as JSON or for people.

use std::fmt;

use serde::Serialize;

/// The result on one system, as `--json` prints it.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub bench: &'static str,
    pub shape: &'static str,
    pub target: String,
    pub target_version: String,
    /// Of the largest table.
    pub rows: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scale: Option<f64>,
    /// The origin of the data and the queries, if they are not this project's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credit: Option<&'static str>,
    #[serde(flatten)]
    pub load: Load,
    pub queries: Vec<Timing>,
    /// Of the queries' medians.
    pub geometric_mean_ms: f64,
    /// Of the queries' first runs.
    pub first_geometric_mean_ms: f64,
    /// The systems that ran the same queries in turn with this one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<Report>,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Load {
    /// 0 if the tables of an earlier run were reused.
    pub load_s: f64,
    /// The parts of `load_s` for `COPY` and `CREATE INDEX`. Null if the run had none.
    pub copy_s: Option<f64>,
    pub index_s: Option<f64>,
}

/// The latencies of one query, from sending its text to receiving its last row.
#[derive(Clone, Debug, Serialize)]
pub struct Timing {
    pub name: String,
    /// The first run, which the other fields leave out.
    pub first_ms: f64,
    pub runs: usize,
    pub median_ms: f64,
    pub min_ms: f64,
    pub max_ms: f64,
}

impl Timing {
    /// `times_ms` has the first run and at least one more.
    pub(super) fn new(name: &str, mut times_ms: Vec<f64>) -> Self {
        let first_ms = times_ms.remove(0);
        times_ms.sort_by(f64::total_cmp);
        let runs = times_ms.len();
        Self {
            name: name.into(),
            first_ms,
            runs,
            median_ms: f64::midpoint(times_ms[(runs - 1) / 2], times_ms[runs / 2]),
            min_ms: times_ms[0],
            max_ms: times_ms[runs - 1],
        }
    }
}

pub(super) fn geometric_mean(queries: &[Timing], ms: fn(&Timing) -> f64) -> f64 {
    let logarithms: f64 = queries.iter().map(|query| ms(query).ln()).sum();
    (logarithms / queries.len() as f64).exp()
}

impl Report {
    fn write_times(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "analytics on {} ({})", self.target, self.target_version)?;
        write!(f, "{}", self.shape)?;
        if let Some(scale) = self.scale {
            write!(f, " at scale {scale}")?;
        }
        if self.load.load_s > 0.0 {
            write!(
                f,
                ", {} rows, loaded in {:.1} s",
                self.rows, self.load.load_s
            )?;
        } else {
            write!(f, ", {} rows, reused from an earlier run", self.rows)?;
        }
        for (part, seconds) in self.load_parts() {
            if let Some(seconds) = seconds {
                write!(f, ", {part} {seconds:.1} s")?;
            }
        }
        writeln!(f)?;
        writeln!(
            f,
            "query       runs   median ms      min ms      max ms    first ms"
        )?;
        for query in &self.queries {
            writeln!(
                f,
                "{:<10}{:>6}{:>12.1}{:>12.1}{:>12.1}{:>12.1}",
                query.name, query.runs, query.median_ms, query.min_ms, query.max_ms, query.first_ms
            )?;
        }
        let (warm, first) = (self.geometric_mean_ms, self.first_geometric_mean_ms);
        write!(f, "geometric mean  {warm:>12.1}{first:>36.1}")
    }

    fn load_parts(&self) -> [(&'static str, Option<f64>); 2] {
        [
            ("COPY", self.load.copy_s),
            ("CREATE INDEX", self.load.index_s),
        ]
    }

    /// Each time that has a ratio to the peers.
    fn compared(&self) -> Vec<(&str, Option<f64>)> {
        let queries = self
            .queries
            .iter()
            .map(|query| (query.name.as_str(), Some(query.median_ms)));
        let means = [
            ("geometric mean", Some(self.geometric_mean_ms)),
            ("first runs", Some(self.first_geometric_mean_ms)),
        ];
        queries.chain(means).chain(self.load_parts()).collect()
    }

    fn write_ratios(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "speed of {}: each peer's time ÷ its own\n{:14}",
            self.target, ""
        )?;
        for peer in &self.peers {
            write!(f, "  {:>14}", peer.target)?;
        }
        let peers = Vec::from_iter(self.peers.iter().map(Self::compared));
        for (at, (name, own)) in self.compared().into_iter().enumerate() {
            let Some(own) = own else { continue };
            write!(f, "\n{name:14}")?;
            for times in &peers {
                match times[at].1 {
                    Some(time) => write!(f, "{:>14.2} ×", time / own)?,
                    None => write!(f, "{:>16}", "-")?,
                }
            }
        }
        Ok(())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_times(f)?;
        for peer in &self.peers {
            f.write_str("\n\n")?;
            peer.write_times(f)?;
        }
        if !self.peers.is_empty() {
            f.write_str("\n\n")?;
            self.write_ratios(f)?;
        }
        self.credit
            .map_or(Ok(()), |credit| write!(f, "\n\n{credit}"))
    }
}
