//! A mock S3 server that throttles, drops connections, damages bytes and pages its listings.
//!
//! Like a bucket with Object Lock, it refuses an upload without a checksum. Its listings have the
//! namespace of Google Cloud Storage.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::continuous::restore;
use super::{DIGEST, Site, fill};

const PAGE_ENTRIES: usize = 3;
/// One request in so many meets each fault.
const FAULT_ODDS: u8 = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Throttle,
    DropRequest,
    DropResponse,
    Damage,
}

#[derive(Default)]
struct Bucket {
    seed: u64,
    requests: u64,
    /// The content of each object, and the time of its upload.
    objects: BTreeMap<String, (Vec<u8>, String)>,
    injected: BTreeSet<Fault>,
    /// The region for which the last request was signed.
    region: String,
}

struct Request {
    method: String,
    key: String,
    query: BTreeMap<String, String>,
    md5: Option<String>,
    body: Vec<u8>,
}

/// The status, further header lines, and the body.
type Response = (u16, String, Vec<u8>);

fn decode(text: &str) -> String {
    let mut pieces = text.split('%');
    let mut decoded = pieces.next().unwrap().to_owned();
    for piece in pieces {
        decoded.push(u8::from_str_radix(&piece[..2], 16).unwrap().into());
        decoded.push_str(&piece[2..]);
    }
    decoded
}

fn read_request(stream: &TcpStream) -> io::Result<Request> {
    let mut reader = BufReader::new(stream);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let header = |name| head.iter().find_map(|line| line.strip_prefix(name));
    let first = head.first().ok_or(io::ErrorKind::UnexpectedEof)?;
    let words: Vec<&str> = first.split(' ').collect();
    let (path, query) = words[1].split_once('?').unwrap();
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let mut body = vec![0; header("content-length: ").map_or(0, |n: &str| n.parse().unwrap())];
    reader.read_exact(&mut body)?;
    Ok(Request {
        method: words[0].to_owned(),
        key: decode(path.strip_prefix("/bucket/").unwrap()),
        query: pairs
            .map(|(name, value)| (name.to_owned(), decode(value)))
            .collect(),
        md5: header("content-md5: ").map(String::from),
        body,
    })
}

fn error(status: u16, code: &str) -> Response {
    let body = format!("<Error><Code>{code}</Code></Error>");
    (status, String::new(), body.into_bytes())
}

impl Bucket {
    fn next_fault(&mut self) -> Option<Fault> {
        const FAULTS: [Fault; 4] = [
            Fault::Throttle,
            Fault::DropRequest,
            Fault::DropResponse,
            Fault::Damage,
        ];
        self.requests += 1;
        let draw = md5::compute(format!("{} {}", self.seed, self.requests))[0] % FAULT_ODDS;
        let fault = FAULTS.get(usize::from(draw)).copied();
        self.injected.extend(fault);
        fault
    }

    /// `None` drops the connection.
    fn respond(&mut self, mut request: Request) -> Option<Response> {
        let scope = &request.query["X-Amz-Credential"];
        self.region = scope.split('/').nth(2).unwrap().to_owned();
        let fault = self.next_fault();
        let damage = |bytes: &mut [u8]| {
            if let (Some(Fault::Damage), Some(last)) = (fault, bytes.last_mut()) {
                *last ^= 1;
            }
        };
        let response = match (fault, request.method.as_str()) {
            (Some(Fault::DropRequest), _) => return None,
            (Some(Fault::Throttle), _) => {
                (503, "retry-after: 1\r\n".into(), error(503, "SlowDown").2)
            }
            (_, "PUT") => {
                damage(&mut request.body);
                self.put(request)
            }
            (_, "DELETE") => {
                self.objects.remove(&request.key);
                (200, String::new(), Vec::new())
            }
            _ if request.key.is_empty() => (200, String::new(), self.list(&request).into_bytes()),
            _ => match self.objects.get(&request.key).cloned() {
                Some((mut content, _)) => {
                    let etag = format!("etag: \"{:x}\"\r\n", md5::compute(&content));
                    damage(&mut content);
                    (200, etag, content)
                }
                None => error(404, "NoSuchKey"),
            },
        };
        (fault != Some(Fault::DropResponse)).then_some(response)
    }

    fn put(&mut self, request: Request) -> Response {
        let Some(md5) = request.md5 else {
            return error(400, "InvalidRequest");
        };
        if md5 != BASE64_STANDARD.encode(md5::compute(&request.body).0) {
            return error(400, "BadDigest");
        }
        let now = chrono::Utc::now().to_rfc3339();
        self.objects.insert(request.key, (request.body, now));
        (200, String::new(), Vec::new())
    }

    fn list(&self, request: &Request) -> String {
        let prefix = &request.query["prefix"];
        let after = request
            .query
            .get("continuation-token")
            .cloned()
            .unwrap_or_default();
        let mut entries = BTreeMap::new();
        for (key, (content, time)) in &self.objects {
            match key.strip_prefix(prefix).map(|rest| rest.split_once('/')) {
                None => None,
                Some(Some((folder, _))) => entries.insert(
                    format!("{prefix}{folder}/"),
                    format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>"),
                ),
                Some(None) => entries.insert(
                    key.clone(),
                    format!(
                        "<Contents><Key>{key}</Key><LastModified>{time}</LastModified>\
                         <ETag>x</ETag><Size>{}</Size></Contents>",
                        content.len()
                    ),
                ),
            };
        }
        entries.retain(|key, _| *key > after);
        let mut page: String = entries.values().take(PAGE_ENTRIES).cloned().collect();
        if entries.len() > PAGE_ENTRIES {
            let last = entries.keys().nth(PAGE_ENTRIES - 1).unwrap();
            page += &format!("<NextContinuationToken>{last}</NextContinuationToken>");
        }
        format!(
            r#"<ListBucketResult xmlns="http://doc.s3.amazonaws.com/2006-03-01">{page}</ListBucketResult>"#
        )
    }
}

fn serve(mut stream: TcpStream, bucket: &Mutex<Bucket>) -> io::Result<()> {
    let request = read_request(&stream)?;
    let Some((status, headers, body)) = bucket.lock().unwrap().respond(request) else {
        return Ok(());
    };
    let length = body.len();
    let head = format!(
        "HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n"
    );
    stream.write_all(&[head.as_bytes(), &body].concat())
}

fn start_server(seed: u64) -> (SocketAddr, Arc<Mutex<Bucket>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = listener.local_addr().unwrap();
    let bucket = Arc::new(Mutex::new(Bucket {
        seed,
        ..Bucket::default()
    }));
    let served = Arc::clone(&bucket);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let bucket = Arc::clone(&served);
            std::thread::spawn(move || serve(stream, &bucket));
        }
    });
    (endpoint, bucket)
}

fn every_backup_restores(seed: u64) {
    let (endpoint, bucket) = start_server(seed);
    let site = Site::new("--nodes 1 --partitions 2");
    let credentials = "\u{feff}export AWS_ACCESS_KEY_ID='test' # ours\r\nexport AWS_SECRET_ACCESS_KEY=\"secret\"\r\n";
    std::fs::write(site.path("aws"), credentials).unwrap();
    let store =
        format!("s3://bucket/env=prod --s3-endpoint http://{endpoint} --s3-credentials aws");
    fill(&site, 10_000);
    let mut digests = Vec::new();
    for divisor in [7, 5, 3] {
        site.sql(
            "default",
            &format!("DELETE FROM big WHERE k % {divisor} = 0"),
        );
        site.run(&format!(
            "backup create {store} --incremental --pace 100 --keep 2"
        ));
        digests.push(site.sql("default", DIGEST));
    }
    for number in [2, 3] {
        restore(&site, &format!("{store} --number {number}"));
        assert_eq!(site.sql("copy", DIGEST), digests[number - 1], "seed {seed}");
    }
    assert_eq!(bucket.lock().unwrap().injected.len(), 4, "seed {seed}");
}

#[test]
fn every_backup_in_a_flaky_bucket_restores() {
    every_backup_restores(1);
}

#[test]
fn requests_are_signed_for_the_region_of_the_first_source_that_has_one() {
    let (endpoint, bucket) = start_server(1);
    let site = Site(testkit::Home::new());
    let signed = |flags: &str, variables: &[(&str, &str)]| {
        let store = format!("s3://bucket/b --s3-endpoint http://{endpoint} --s3-credentials aws");
        let mut command = site.command(&format!("backup prune {store} --keep 1{flags}"));
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("AWS_")) {
            command.env_remove(name);
        }
        command.env("HOME", site.0.path());
        command.envs(variables.iter().copied()).output().unwrap();
        std::mem::take(&mut bucket.lock().unwrap().region)
    };
    let keys = "[default]\naws_access_key_id = test\naws_secret_access_key = secret\n";
    std::fs::write(site.path("aws"), keys).unwrap();
    assert_eq!(signed("", &[]), "us-east-1");
    std::fs::create_dir(site.path(".aws")).unwrap();
    std::fs::write(site.path(".aws/config"), "[default]\nregion = shared\n").unwrap();
    assert_eq!(signed("", &[]), "shared");
    std::fs::write(site.path("aws"), format!("{keys}region = file\n")).unwrap();
    assert_eq!(signed("", &[]), "file");
    let variables = [
        ("AWS_DEFAULT_REGION", "fallback"),
        ("AWS_REGION", "variable"),
    ];
    assert_eq!(signed("", &variables[..1]), "fallback");
    assert_eq!(signed("", &variables), "variable");
    assert_eq!(signed(" --s3-region flag", &variables), "flag");
}

#[test]
#[ignore = "long: make test-long"]
fn long_every_backup_in_a_flaky_bucket_restores_with_more_seeds() {
    (2..=5).for_each(every_backup_restores);
}
