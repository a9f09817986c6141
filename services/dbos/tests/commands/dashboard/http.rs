//! An HTTP client that sends exactly the given headers.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::Value;
use testkit::PATIENCE;

pub struct Dashboard {
    pub url: String,
    /// `host:port`.
    pub address: String,
    pub token: String,
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl Response {
    #[track_caller]
    pub fn ok(self) -> Value {
        assert_eq!(self.status, 200, "{}", self.body);
        self.body.parse().unwrap()
    }

    /// Checks the status, and that the error contains `words`.
    #[track_caller]
    pub fn fails(self, status: u16, words: &str) {
        assert_eq!(self.status, status, "{}", self.body);
        let error = self.body.parse::<Value>().unwrap()["error"].to_string();
        assert!(error.contains(words), "{error}");
    }
}

impl Dashboard {
    /// Takes the address from a field of a command's JSON output.
    pub fn of(json: &str, field: &str) -> Self {
        let url = json.parse::<Value>().unwrap()[field]
            .as_str()
            .unwrap()
            .to_owned();
        let (address, token) = url
            .strip_prefix("http://")
            .unwrap()
            .split_once("/?token=")
            .unwrap();
        Self {
            address: address.into(),
            token: token.into(),
            url: url.clone(),
        }
    }

    /// `line` is a method and a path. The Host header is added unless `headers` has one.
    pub fn begin(&self, line: &str, headers: &[&str], body: &str) -> TcpStream {
        let mut request = format!("{line} HTTP/1.1\r\nConnection: close\r\n");
        if !headers.iter().any(|header| header.starts_with("Host:")) {
            request += &format!("Host: {}\r\n", self.address);
        }
        for header in headers {
            request += &format!("{header}\r\n");
        }
        request += &format!(
            "Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        stream
    }

    pub fn send(&self, line: &str, headers: &[&str], body: &str) -> Response {
        let mut stream = self.begin(line, headers, body);
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        Response {
            status: head[9..12].parse().unwrap(),
            head: head.into(),
            body: body.into(),
        }
    }

    pub fn authorization(&self) -> String {
        format!("Authorization: Bearer {}", self.token)
    }

    pub fn post(&self, route: &str, body: Value) -> Response {
        self.send(
            &format!("POST /api/{route}"),
            &[&self.authorization()],
            &body.to_string(),
        )
    }

    /// The rows of a panel, as objects.
    #[track_caller]
    pub fn panel(&self, name: &str, request: Value) -> Vec<Value> {
        let response = self.post(&format!("panels/{name}"), request);
        assert_eq!(response.status, 200, "{name}: {}", response.body);
        let table = response.ok();
        let names = table["columns"].as_array().unwrap().iter();
        let names = names.map(|column| column["name"].as_str().unwrap().to_owned());
        let object = |row: &Value| names.clone().zip(row.as_array().unwrap().clone()).collect();
        table["rows"]
            .as_array()
            .unwrap()
            .iter()
            .map(object)
            .collect()
    }
}
