package batchfile

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// Digest is a SHA-256 hash. The zero value means that there is no digest.
type Digest [sha256.Size]byte

// String returns the digest in hex, or "" for the zero value.
func (d Digest) String() string {
	if d == (Digest{}) {
		return ""
	}
	return hex.EncodeToString(d[:])
}

// MarshalText implements encoding.TextMarshaler.
func (d Digest) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, d[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Digest) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(d)) {
		return fmt.Errorf("%.70q is not a SHA-256 hash of 64 hexadecimal digits", text)
	}
	_, err := hex.Decode(d[:], text)
	return err
}

// Chain is the hash chain of the batches that a job has trained on.
type Chain struct {
	// All is a running hash of all batches so far. Each batch replaces it with SHA-256(All, the batch's digest).
	All  Digest `json:"all"`
	Last Digest `json:"last"` // Last is the digest of the most recent batch.
}

// Add appends a batch's digest to the hash chain.
func (c *Chain) Add(batch Digest) {
	var both [2 * sha256.Size]byte
	copy(both[:], c.All[:])
	copy(both[sha256.Size:], batch[:])
	c.All, c.Last = sha256.Sum256(both[:]), batch
}
