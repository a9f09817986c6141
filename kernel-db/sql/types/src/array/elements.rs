//! The elements of an array, which may still be encoded.
//!
//! A batch of messages passes the node as one `bytea[]`: from the client into a row, and from the
//! row to another client. Nothing reads its elements. So an array of `bytea` or `text` keeps the
//! bytes that it was read from. They are validated then, and decoded when something first
//! dereferences the list. Lengths, slices and both encoders need no decoding.
//!
//! Elements of other types are decoded at once. Those of a fixed size need no allocation.

use std::fmt;
use std::ops::{Deref, Range};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use crate::codec::value::take_string;
use crate::{DataType, Value};

/// What [`Value::bytes`] counts for each element beside its own bytes, and for a NULL.
const ELEMENT_BYTES: usize = 8;

/// It dereferences to the values. Its own methods decode nothing.
#[derive(Clone)]
pub struct Elements(Form);

#[derive(Clone)]
enum Form {
    Decoded(Arc<[Value]>),
    Encoded(Arc<Encoded>),
}

/// How each encoded element begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    /// With four bytes of length, as in PostgreSQL's binary format.
    Wire,
    /// With a tag and a length, as in [`crate::codec::value`].
    General,
}

struct Encoded {
    bytes: Bytes,
    layout: Layout,
    is_text: bool,
    len: usize,
    nulls: usize,
    /// The total length of the strings.
    string_bytes: usize,
    decoded: OnceLock<Box<[Value]>>,
}

/// The bytes of each encoded element. None is NULL.
#[derive(Clone)]
pub struct Strings<'e> {
    rest: &'e [u8],
    layout: Layout,
    pub(crate) is_text: bool,
}

impl<'e> Iterator for Strings<'e> {
    type Item = Option<&'e [u8]>;

    /// Damaged bytes end it.
    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        if self.layout == Layout::General {
            return take_string(&mut self.rest, self.is_text);
        }
        let (length, rest) = self.rest.split_first_chunk()?;
        self.rest = rest;
        match i32::from_be_bytes(*length) {
            -1 => Some(None),
            length => self
                .rest
                .split_off(..usize::try_from(length).ok()?)
                .map(Some),
        }
    }
}

impl Encoded {
    fn strings(&self) -> Strings<'_> {
        Strings {
            rest: &self.bytes,
            layout: self.layout,
            is_text: self.is_text,
        }
    }

    /// All but the first `count` elements. It reads only those.
    fn after(&self, count: usize) -> Self {
        let mut strings = self.strings();
        let mut nulls = self.nulls;
        let mut string_bytes = self.string_bytes;
        for string in strings.by_ref().take(count) {
            nulls -= usize::from(string.is_none());
            string_bytes -= string.map_or(0, <[u8]>::len);
        }
        Self {
            bytes: self.bytes.slice_ref(strings.rest),
            len: self.len - count,
            nulls,
            string_bytes,
            decoded: OnceLock::new(),
            ..*self
        }
    }

    fn value_of(&self, string: Option<&[u8]>) -> Value {
        match string {
            None => Value::Null,
            Some(text) if self.is_text => {
                Value::text(std::str::from_utf8(text).expect("the text was validated"))
            }
            Some(bytes) => Value::Bytea(self.bytes.slice_ref(bytes)),
        }
    }
}

impl Elements {
    /// Takes `len` elements from the start of `rest`, which is a part of `whole`. Returns None, and
    /// takes nothing, unless they are valid elements of a type that stays encoded.
    pub(crate) fn take_encoded(
        whole: &Bytes,
        rest: &mut &[u8],
        layout: Layout,
        element: DataType,
        len: usize,
    ) -> Option<Self> {
        if len == 0 || !Self::stay_encoded(element) {
            return None;
        }
        let is_text = element == DataType::Text;
        let mut strings = Strings {
            rest,
            layout,
            is_text,
        };
        let mut nulls = 0;
        let mut string_bytes = 0;
        for _ in 0..len {
            match strings.next()? {
                None => nulls += 1,
                Some(text) if is_text && (text.contains(&0) || str::from_utf8(text).is_err()) => {
                    return None;
                }
                Some(string) => string_bytes += string.len(),
            }
        }
        let bytes = whole.slice_ref(&rest[..rest.len() - strings.rest.len()]);
        *rest = strings.rest;
        Some(Self(Form::Encoded(Arc::new(Encoded {
            bytes,
            layout,
            is_text,
            len,
            nulls,
            string_bytes,
            decoded: OnceLock::new(),
        }))))
    }

    pub(crate) fn stay_encoded(element: DataType) -> bool {
        matches!(element, DataType::Bytea | DataType::Text)
    }

    #[inline]
    pub fn len(&self) -> usize {
        match &self.0 {
            Form::Decoded(values) => values.len(),
            Form::Encoded(encoded) => encoded.len,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn has_nulls(&self) -> bool {
        match &self.0 {
            Form::Decoded(values) => values.iter().any(Value::is_null),
            Form::Encoded(encoded) => encoded.nulls > 0,
        }
    }

    /// As [`Value::bytes`], if the elements are encoded.
    pub(crate) fn encoded_size(&self) -> Option<usize> {
        let Form::Encoded(encoded) = &self.0 else {
            return None;
        };
        Some(encoded.string_bytes + ELEMENT_BYTES * (encoded.len + encoded.nulls))
    }

    /// None unless the elements are encoded.
    pub fn strings(&self) -> Option<Strings<'_>> {
        match &self.0 {
            Form::Decoded(_) => None,
            Form::Encoded(encoded) => Some(encoded.strings()),
        }
    }

    /// The bytes of all elements, if they have this layout.
    pub(crate) fn encoded_as(&self, layout: Layout) -> Option<&[u8]> {
        match &self.0 {
            Form::Encoded(encoded) if encoded.layout == layout => Some(&encoded.bytes),
            _ => None,
        }
    }

    /// A copy of one element. The first needs no decoding of the others.
    pub fn cloned_at(&self, index: usize) -> Option<Value> {
        match &self.0 {
            Form::Encoded(encoded) if index == 0 => {
                Some(encoded.value_of(encoded.strings().next()?))
            }
            _ => self.get(index).cloned(),
        }
    }

    /// The elements in `range`, which ends within the list.
    pub(super) fn slice(&self, range: Range<usize>) -> Self {
        if range.len() == self.len() {
            return self.clone();
        }
        // A short part of a long list is usually one of many, which must not each walk the list.
        if let Form::Encoded(encoded) = &self.0
            && range.len() >= range.start.max(1)
        {
            if range.end == encoded.len {
                return Self(Form::Encoded(Arc::new(encoded.after(range.start))));
            }
            let mut strings = encoded.strings();
            strings.by_ref().take(range.start).for_each(drop);
            let element = if encoded.is_text {
                DataType::Text
            } else {
                DataType::Bytea
            };
            let rest = &mut strings.rest;
            let part =
                Self::take_encoded(&encoded.bytes, rest, encoded.layout, element, range.len());
            if let Some(part) = part {
                return part;
            }
        }
        self.get(range).unwrap_or_default().into()
    }
}

impl Deref for Elements {
    type Target = [Value];

    #[inline]
    fn deref(&self) -> &[Value] {
        match &self.0 {
            Form::Decoded(values) => values,
            Form::Encoded(encoded) => encoded.decoded.get_or_init(|| {
                let mut values = Vec::with_capacity(encoded.len);
                values.extend(encoded.strings().map(|string| encoded.value_of(string)));
                values.into()
            }),
        }
    }
}

impl From<Vec<Value>> for Elements {
    fn from(values: Vec<Value>) -> Self {
        Self(Form::Decoded(values.into()))
    }
}

impl From<&[Value]> for Elements {
    fn from(values: &[Value]) -> Self {
        Self(Form::Decoded(values.into()))
    }
}

impl FromIterator<Value> for Elements {
    fn from_iter<I: IntoIterator<Item = Value>>(values: I) -> Self {
        Self(Form::Decoded(values.into_iter().collect()))
    }
}

impl PartialEq for Elements {
    fn eq(&self, other: &Self) -> bool {
        self[..] == other[..]
    }
}

impl fmt::Debug for Elements {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self[..].fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::*;
    use crate::codec::value as general;
    use crate::{array, binary};

    fn sent(value: &Value) -> Bytes {
        let mut out = BytesMut::new();
        binary::to_binary(value, &mut out);
        out.freeze()
    }

    fn is_untouched(value: &Value) -> bool {
        let Form::Encoded(encoded) = &array::items(value).unwrap().0 else {
            return false;
        };
        encoded.decoded.get().is_none()
    }

    /// The array as a client sends it, and as a row holds it.
    fn encoded_forms(value: &Value) -> [Value; 2] {
        let stored = Bytes::from(general::encode(value));
        [
            binary::from_binary(&sent(value), value.data_type()).unwrap(),
            general::take(&stored, &mut &stored[..]).unwrap(),
        ]
    }

    fn samples() -> [Value; 2] {
        let long = "é".repeat(100);
        let strings = [Some("a"), None, Some(""), Some(&long), Some("z")];
        let bytes = strings.map(|s| s.map(|s| s.as_bytes().to_vec()).into());
        [
            array::value(DataType::Text, strings.map(Value::from).into()).unwrap(),
            array::value(DataType::Bytea, bytes.into()).unwrap(),
        ]
    }

    #[test]
    fn an_array_passes_from_a_client_to_a_row_and_back_without_being_decoded() {
        for value in samples() {
            for encoded in encoded_forms(&value) {
                assert_eq!(encoded.bytes(), value.bytes());
                assert_eq!(general::encode(&encoded), general::encode(&value));
                assert!(general::length_max(&encoded) >= general::encode(&value).len());
                assert_eq!(sent(&encoded), sent(&value));
                assert_eq!(array::element(&encoded, &[1]), array::element(&value, &[1]));
                assert!(is_untouched(&array::slice(&encoded, &[[2, 5]]).unwrap()));
                assert!(is_untouched(&encoded));
                assert_eq!(encoded, value);
            }
        }
    }

    #[test]
    fn every_slice_equals_that_of_the_decoded_array() {
        for value in samples() {
            for bounds in (-1..8).flat_map(|from| (-1..8).map(move |to| [[from, to]])) {
                let expected = array::slice(&value, &bounds).unwrap();
                for encoded in encoded_forms(&value) {
                    let part = array::slice(&encoded, &bounds).unwrap();
                    assert_eq!(sent(&part), sent(&expected), "{bounds:?}");
                    assert_eq!(part.bytes(), expected.bytes());
                    assert_eq!(part, expected);
                }
            }
        }
    }

    #[test]
    fn bad_elements_are_refused_on_arrival() {
        let [texts, _] = samples();
        let whole = sent(&texts);
        let refusal = |bytes: &[u8]| binary::from_binary(bytes, texts.data_type()).unwrap_err();
        for length in 0..whole.len() {
            refusal(&whole[..length]);
        }
        refusal(&[&whole[..], &[0]].concat());
        let not_utf8 = [&whole[..whole.len() - 1], &[0xff]].concat();
        assert_eq!(
            refusal(&not_utf8).sqlstate(),
            sqlstate::CHARACTER_NOT_IN_REPERTOIRE
        );
    }
}
