//! Encrypts and decrypts objects.
//!
//! ```text
//!  framing (1 byte) │ key id (8) │ salt (32) │ ciphertext │ tag (16)
//! ```

use aws_lc_rs::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    digest::{SHA256, digest},
    error::Unspecified,
    hkdf::{HKDF_SHA256, Salt},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use zeroize::Zeroizing;

use crate::{
    compression::{Encoding, Packed, Sequences, TRAILER_BYTES, compress_whole},
    older_formats::FRAMING_1,
};
use base::{disk::Repeat, text::hex};

const KEY_BYTES: usize = 32;
const ID_BYTES: usize = 8;
const SALT_BYTES: usize = 32;
const HEADER_BYTES: usize = 1 + ID_BYTES + SALT_BYTES;
const TAG_BYTES: usize = 16;

/// Bytes that the encryption adds.
pub(crate) const OVERHEAD_BYTES: u64 = (HEADER_BYTES + TAG_BYTES) as u64;

/// Each object has a key of its own, which encrypts nothing else, so one nonce serves all.
const NONCE: [u8; 12] = [0; 12];

/// Says how the content of an object is laid out and authenticated.
#[derive(Clone, Copy)]
pub(crate) struct Framing {
    pub(crate) first_byte: u8,
    /// If so, nobody can make an object pass for one of another framing.
    pub(crate) authenticates_first_byte: bool,
    pub(crate) parse: fn(Bytes) -> Option<Packed>,
}

const FRAMING: Framing = Framing {
    first_byte: 2,
    authenticates_first_byte: true,
    parse: Packed::parse,
};

impl Framing {
    pub(crate) fn of(first_byte: u8) -> Option<Self> {
        [FRAMING, FRAMING_1]
            .into_iter()
            .find(|it| it.first_byte == first_byte)
    }

    fn associated_data(self, name: &str) -> Aad<Vec<u8>> {
        let prefix = self.authenticates_first_byte.then_some(self.first_byte);
        Aad::from([prefix.as_slice(), name.as_bytes()].concat())
    }
}

/// The content of an object behind room for its header, so that it is encrypted without a copy.
pub(crate) struct Plaintext {
    buffer: Vec<u8>,
    sequences: Sequences,
}

impl Default for Plaintext {
    fn default() -> Self {
        Self::copy_of(&[])
    }
}

impl Plaintext {
    const fn new(buffer: Vec<u8>) -> Self {
        let sequences = Sequences::beginning_at(HEADER_BYTES);
        Self { buffer, sequences }
    }

    fn copy_of(content: &[u8]) -> Self {
        let mut buffer =
            Vec::with_capacity(HEADER_BYTES + content.len() + TRAILER_BYTES + TAG_BYTES);
        buffer.resize(HEADER_BYTES, 0);
        buffer.extend_from_slice(content);
        Self::new(buffer)
    }

    /// Returns an empty content in the memory of `object`. `None`: that is still in use, or has over `max_bytes`.
    pub(crate) fn reusing(object: Bytes, max_bytes: usize) -> Option<Self> {
        let mut buffer = Vec::from(object.try_into_mut().ok()?);
        buffer.resize(HEADER_BYTES, 0);
        (buffer.capacity() <= max_bytes).then_some(Self::new(buffer))
    }

    fn into_packed(mut self) -> Vec<u8> {
        self.sequences.finish(&mut self.buffer);
        self.buffer
    }

    /// Lets `write` add bytes to the end of the content.
    pub(crate) fn append<T>(&mut self, write: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        write(&mut self.buffer)
    }

    /// Adds bytes to the end of the content. Their `repeats` take almost no room in the object.
    pub(crate) fn append_with_repeats(&mut self, bytes: &[u8], repeats: &[Repeat]) {
        self.sequences.append(&mut self.buffer, bytes, repeats);
    }

    /// Returns the length of the content with its repeats.
    pub(crate) const fn len(&self) -> usize {
        self.sequences.plain_len(self.buffer.as_slice())
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// The keys of the key file. The first encrypts, and all decrypt.
pub(crate) struct Keys {
    first: Key,
    others: Vec<Key>,
}

#[derive(Clone)]
struct Key {
    id: [u8; ID_BYTES],
    secret: Zeroizing<Vec<u8>>,
}

impl Key {
    fn parse(line: &str) -> Option<Self> {
        let secret = Zeroizing::new(STANDARD.decode(line).ok()?);
        let labelled = Zeroizing::new([b"zen-fabric store key id", secret.as_slice()].concat());
        let id = *digest(&SHA256, &labelled).as_ref().first_chunk()?;
        (secret.len() == KEY_BYTES).then_some(Self { id, secret })
    }

    /// `object` has room for the header in front of its content.
    fn encrypt(&self, name: &str, mut object: Vec<u8>, framing: Framing) -> Result<Bytes, String> {
        let salt: [u8; SALT_BYTES] = rand::random();
        object.splice(
            ..HEADER_BYTES,
            [&[framing.first_byte][..], &self.id, &salt].concat(),
        );
        let content = object.get_mut(HEADER_BYTES..).unwrap_or_default();
        let nonce = Nonce::assume_unique_for_key(NONCE);
        let aad = framing.associated_data(name);
        let tag = (self.for_object(&salt))
            .and_then(|key| key.seal_in_place_separate_tag(nonce, aad, content))
            .map_err(|Unspecified| format!("{name} can't be encrypted"))?;
        object.extend_from_slice(tag.as_ref());
        Ok(object.into())
    }

    fn for_object(&self, salt: &[u8]) -> Result<LessSafeKey, Unspecified> {
        let extracted = Salt::new(HKDF_SHA256, salt).extract(&self.secret);
        let label: [&[u8]; 1] = [b"zen-fabric store object"];
        let derived = extracted.expand(&label, &AES_256_GCM)?;
        Ok(LessSafeKey::new(UnboundKey::from(derived)))
    }
}

impl Keys {
    /// Reads a key file. The error names a line, but never quotes it.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let lines = (1..).zip(text.lines().map(base::secret::trimmed));
        let mut keys = lines.filter(|(_, line)| !line.is_empty()).map(|(n, line)| {
            Key::parse(line).ok_or_else(|| format!("line {n} isn't {KEY_BYTES} bytes in base64"))
        });
        let first = keys.next().ok_or("it has no key")??;
        let others = keys.collect::<Result<_, _>>()?;
        Ok(Self { first, others })
    }

    /// Returns the id of the key that encrypts.
    pub(crate) fn current_id(&self) -> String {
        hex(&self.first.id)
    }

    /// Returns the same keys, of which the one with this id encrypts.
    pub(crate) fn encrypting_with(&self, id: &str) -> Option<Self> {
        Some(Self {
            first: self.all().find(|key| hex(&key.id) == id)?.clone(),
            others: self.all().cloned().collect(),
        })
    }

    /// Returns the ids of all keys, in the order of the file.
    pub(crate) fn ids(&self) -> impl Iterator<Item = String> {
        self.all().map(|key| hex(&key.id))
    }

    pub(crate) fn has(&self, id: &str) -> bool {
        self.all().any(|key| hex(&key.id) == id)
    }

    /// Encrypts the content of the object `name`, uncompressed. Under another name it can't be decrypted.
    pub(crate) fn encrypt(&self, name: &str, plain: &[u8]) -> Result<Bytes, String> {
        self.encrypt_in_place(name, Plaintext::copy_of(plain))
    }

    /// Like [`Keys::encrypt`], but the object takes over the memory of `plain`.
    pub(crate) fn encrypt_in_place(&self, name: &str, plain: Plaintext) -> Result<Bytes, String> {
        self.first.encrypt(name, plain.into_packed(), FRAMING)
    }

    /// Like [`Keys::encrypt`], but may compress the content as a whole. So that must have nothing of any event.
    pub(crate) fn encrypt_eventless(
        &self,
        name: &str,
        plain: &[u8],
        encoding: Encoding,
    ) -> Result<Bytes, String> {
        let compressed = match encoding {
            Encoding::Lz4 => compress_whole(plain),
            Encoding::Uncompressed => None,
        };
        match compressed {
            Some(content) => self.encrypt_as_it_is(name, &content, FRAMING),
            None => self.encrypt(name, plain),
        }
    }

    /// Like [`Keys::encrypt`], for content that has the layout of its `framing` already.
    pub(crate) fn encrypt_as_it_is(
        &self,
        name: &str,
        content: &[u8],
        framing: Framing,
    ) -> Result<Bytes, String> {
        self.first
            .encrypt(name, Plaintext::copy_of(content).buffer, framing)
    }

    pub(crate) fn decrypt(&self, name: &str, object: Bytes) -> Result<Bytes, String> {
        self.authenticate(name, object)?.unpack(name)
    }

    /// Like [`Keys::decrypt`], for a block of `len` bytes.
    pub(crate) fn decrypt_block(
        &self,
        name: &str,
        object: Bytes,
        len: u64,
    ) -> Result<Bytes, String> {
        self.authenticate_block(name, object, len)?.unpack(name)
    }

    /// Like [`Keys::authenticate`], for a block of `len` bytes.
    pub(crate) fn authenticate_block(
        &self,
        name: &str,
        object: Bytes,
        len: u64,
    ) -> Result<Packed, String> {
        let packed = self.authenticate(name, object)?;
        if packed.plain_len as u64 != len {
            return Err(format!("{name} hasn't the length of its block"));
        }
        Ok(packed)
    }

    /// Decrypts an object in place, which takes no more memory.
    pub(crate) fn authenticate(&self, name: &str, object: Bytes) -> Result<Packed, String> {
        let mut object = Vec::from(object);
        let damaged = || format!("{name} isn't what a gateway has written");
        let Some(([first_byte, header @ ..], content)) =
            object.split_first_chunk_mut::<HEADER_BYTES>()
        else {
            return Err(damaged());
        };
        let framing = Framing::of(*first_byte).ok_or_else(damaged)?;
        let aad = framing.associated_data(name);
        let (id, salt) = header.split_at(ID_BYTES);
        let Some(key) = self.all().find(|key| key.id == id) else {
            let id = hex(id);
            return Err(format!(
                "{name} is encrypted with the key {id}, which --store-key-file lacks"
            ));
        };
        let nonce = Nonce::assume_unique_for_key(NONCE);
        let len = (key.for_object(salt))
            .and_then(|key| Ok(key.open_in_place(nonce, aad, content)?.len()))
            .map_err(|Unspecified| damaged())?;
        let content = Bytes::from(object).slice(HEADER_BYTES..HEADER_BYTES + len);
        (framing.parse)(content).ok_or_else(damaged)
    }

    fn all(&self) -> impl Iterator<Item = &Key> {
        std::iter::once(&self.first).chain(&self.others)
    }
}
