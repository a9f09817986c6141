//! The client and psql read the same seeded connection strings and variables, and must send the
//! same login to the same listener. `SEED=N` gives other strings.
//!
//! Every address that either can read from a string is one of this test's listeners: the variables
//! always name one, and no delimiter that could move a host comes before the path.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};

use dbos_client::{Target, url_encode};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

const CASES: usize = 150;
const NAMES: [&str; 9] = ["ann", "a b", "a:b", "a?b", "a,b", "a'b", "a\\b", "é", "a%z"];
const OPTIONS: [&str; 3] = ["-c search_path=a,b", "--role=r -c x.y=a\\ b", ""];
const OTHERS: [(&str, &str); 14] = [
    ("channel_binding", "never"),
    ("client_encoding", "UTF8"),
    ("connect_timeout", "soon"),
    ("connect_timeout", "60"),
    ("gssencmode", "disable"),
    ("hostaddr", "127.0.0.1"),
    ("keepalives_count", "3"),
    ("requiressl", "0"),
    ("sslcompression", "0"),
    ("sslmode", "disable"),
    ("sslmode", "require"),
    ("sslsni", "0"),
    ("target_session_attrs", "primary"),
    ("unknown", "1"),
];

/// The startup parameters, the password, and the name of the listener that has received them.
type Login = BTreeMap<String, String>;
type Logins = Arc<Mutex<Vec<Login>>>;
type Variables = BTreeMap<&'static str, String>;

fn read_message(stream: &mut impl Read) -> std::io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
    stream.read_exact(&mut body)?;
    Ok(body)
}

/// Records each part of a login before it responds, and then refuses it.
fn record(mut stream: impl Read + Write, listener: &str, logins: &Logins) -> std::io::Result<()> {
    let mut startup = read_message(&mut stream)?;
    while startup.len() == 4 {
        stream.write_all(b"N")?;
        startup = read_message(&mut stream)?;
    }
    let text = String::from_utf8_lossy(&startup[4..]);
    let fields: Vec<&str> = text.split('\0').collect();
    let mut login = Login::from([("listener".into(), listener.into())]);
    let mut options = String::new();
    let mut settings = String::new();
    for pair in fields.as_chunks::<2>().0 {
        match (pair[0], pair[1]) {
            ("" | "client_encoding", _) | ("application_name", "psql") => {}
            ("options", value) => options += value,
            (name @ ("datestyle" | "timezone"), value) => {
                settings += &format!(" -c {name}={}", value.replace(' ', "\\ "));
            }
            (name, value) => drop(login.insert(name.into(), value.into())),
        }
    }
    let options = options + &settings;
    let words: Vec<&str> = options.split_whitespace().collect();
    login.insert("options".into(), words.join(" "));
    logins.lock().unwrap().push(login);
    stream.write_all(b"R\0\0\0\x08\0\0\0\x03")?;
    stream.read_exact(&mut [0])?;
    let password = String::from_utf8_lossy(&read_message(&mut stream)?).into_owned();
    if let Some(login) = logins.lock().unwrap().last_mut() {
        login.insert("password".into(), password);
    }
    stream.write_all(b"E\0\0\0\x17SFATAL\0CXX000\0Mno\0\0")
}

/// Listens on a free port, both on loopback and in `directory`.
fn listen(directory: &Path, logins: &Logins) -> String {
    let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = tcp.local_addr().unwrap().port();
    let unix = UnixListener::bind(directory.join(format!(".s.PGSQL.{port}"))).unwrap();
    let shared = Arc::clone(logins);
    std::thread::spawn(move || {
        for stream in tcp.incoming().flatten() {
            let _ = record(stream, &format!("tcp {port}"), &shared);
        }
    });
    let shared = Arc::clone(logins);
    std::thread::spawn(move || {
        for stream in unix.incoming().flatten() {
            let _ = record(stream, &format!("unix {port}"), &shared);
        }
    });
    port.to_string()
}

struct Generator {
    random: StdRng,
    hosts: [String; 2],
    ports: [String; 2],
}

impl Generator {
    fn happens(&mut self, probability: f64) -> bool {
        self.random.random_bool(probability)
    }

    fn pick(&mut self, choices: &[&str]) -> String {
        (*choices.choose(&mut self.random).unwrap()).to_owned()
    }

    fn host(&mut self) -> String {
        self.hosts.choose(&mut self.random).unwrap().clone()
    }

    fn port(&mut self) -> String {
        self.ports.choose(&mut self.random).unwrap().clone()
    }

    /// A value for the path or the query.
    fn value(&mut self) -> String {
        match self.random.random_range(0..8) {
            0 => format!("ann@127.0.0.1:{}", self.port()),
            1 => self.pick(&["", "a/b", "a&b", "a=b", "a#b", "a+b"]),
            _ => self.pick(&NAMES),
        }
    }

    fn sometimes_encoded(&mut self, text: String) -> String {
        if self.happens(0.6) {
            url_encode(text)
        } else {
            text
        }
    }

    fn pair(&mut self) -> (String, String) {
        match self.random.random_range(0..10) {
            0 => ("host".into(), self.host()),
            1 => ("port".into(), self.port()),
            2 => ("options".into(), self.pick(&OPTIONS)),
            3 | 4 => {
                let (key, value) = *OTHERS.choose(&mut self.random).unwrap();
                (key.into(), value.into())
            }
            _ => {
                let key = self.pick(&["user", "password", "dbname", "application_name"]);
                (key, self.value())
            }
        }
    }

    fn url(&mut self) -> String {
        let mut url = self.pick(&["postgres://", "postgresql://"]);
        if self.happens(0.5) {
            for separator in [self.pick(&[":", ""]), "@".into()] {
                let name = self.pick(&NAMES);
                url += &(self.sometimes_encoded(name) + &separator);
            }
        }
        let host = url_encode(self.host());
        url += &match self.random.random_range(0..5) {
            0 => String::new(),
            1 => host,
            2 => format!(":{}", self.port()),
            3 => format!("{host}:{},127.0.0.1:{}", self.port(), self.port()),
            _ => format!("{host}:{}", self.port()),
        };
        url.push('/');
        if self.happens(0.6) {
            let database = self.value();
            url += &self.sometimes_encoded(database);
        }
        for index in 0..self.random.random_range(0..4) {
            let (key, value) = self.pair();
            let separator = if index == 0 { '?' } else { '&' };
            url += &format!("{separator}{key}={}", self.sometimes_encoded(value));
        }
        url
    }

    fn pairs(&mut self) -> String {
        let mut text = String::new();
        for _ in 0..self.random.random_range(1..5) {
            let (key, value) = self.pair();
            let escaped = value.replace('\\', r"\\").replace('\'', r"\'");
            let value = match self.random.random_range(0..3) {
                0 if !value.is_empty() => value,
                1 if !value.is_empty() => escaped.replace(' ', r"\ "),
                _ => format!("'{escaped}'"),
            };
            text += &format!("{key}{}{value} ", self.pick(&["=", " = "]));
        }
        text
    }

    fn variables(&mut self) -> Variables {
        let mut variables = Variables::from([("PGHOST", self.host()), ("PGPORT", self.port())]);
        for (name, value) in [
            ("PGUSER", self.value()),
            ("PGPASSWORD", self.value()),
            ("PGDATABASE", self.value()),
            ("PGAPPNAME", self.value()),
            ("PGOPTIONS", self.pick(&OPTIONS)),
            ("PGTZ", self.pick(&["Asia/Tokyo", "default"])),
            ("PGDATESTYLE", "ISO, DMY".into()),
        ] {
            if self.happens(0.4) {
                variables.insert(name, value);
            }
        }
        variables
    }
}

#[tokio::test]
async fn the_client_reads_strings_and_variables_as_psql_does() {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    let home = testkit::Home::new();
    let logins = Logins::default();
    let mut generator = Generator {
        random: StdRng::seed_from_u64(seed),
        hosts: ["127.0.0.1".into(), home.path().display().to_string()],
        ports: [(); 2].map(|()| listen(home.path(), &logins)),
    };
    let first_login = || {
        std::mem::take(&mut *logins.lock().unwrap())
            .into_iter()
            .next()
    };
    let mut accepted = 0;
    for _ in 0..CASES {
        let text = if generator.happens(0.7) {
            generator.url()
        } else {
            generator.pairs()
        };
        let variables = generator.variables();
        let psql = Command::new("psql")
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("HOME", home.path())
            .envs(&variables)
            .args(["-Xwc", "", "-d", &text])
            .output()
            .unwrap();
        let expected = first_login();
        let error = match Target::parse_with(&text, |name| variables.get(name).cloned()) {
            Ok(target) => target.logins()[0].connect().await.err(),
            Err(error) => Some(error),
        };
        let said = String::from_utf8_lossy(&psql.stderr);
        let context = format!("{text:?} with {variables:?}\n{said}\n{error:?}");
        assert_eq!(first_login(), expected, "{context}");
        accepted += usize::from(expected.is_some());
    }
    assert!(accepted > CASES / 2 && accepted < CASES, "{accepted}");
}
