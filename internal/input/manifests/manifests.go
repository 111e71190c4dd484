// Package manifests encodes and decodes the manifests of a dataset's splits together. They share their
// fit, which takes megabytes for a wide table or a large vocabulary, so it is converted only once.
package manifests

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// fitKey first occurs in a manifest's text where the fit begins: no map precedes the fit, and strings
// have no bare quotes.
const (
	fitKey   = `,"fit":`
	emptyFit = fitKey + "{}"
)

// Encode returns Manifest.Encode of each manifest, or nil for one that is nil.
func Encode(first *shard.Manifest, others ...*shard.Manifest) [][]byte {
	texts := [][]byte{first.Encode()}
	fit := fitText(first, texts[0])
	for _, m := range others {
		var text []byte
		if m != nil && fit != nil && reflect.DeepEqual(m.Fit, first.Fit) {
			before, after := aroundFit(*m)
			text = slices.Concat(before, fit, after)
		} else if m != nil {
			text = m.Encode()
		}
		texts = append(texts, text)
	}
	return texts
}

// Decode returns shard.Decode of each text, or nil for one of others that is empty. Equal fits share memory.
func Decode(first []byte, others ...[]byte) ([]*shard.Manifest, error) {
	m, err := shard.Decode(first)
	if err != nil {
		return nil, err
	}
	all, fit := []*shard.Manifest{m}, fitText(m, first)
	for _, text := range others {
		var other *shard.Manifest
		if len(text) > 0 {
			if other, err = decodeWith(text, m.Fit, fit); err != nil {
				return nil, err
			}
		}
		all = append(all, other)
	}
	return all, nil
}

// decodeWith decodes a manifest that may have a known fit.
func decodeWith(text []byte, fit shard.Fit, fitText []byte) (*shard.Manifest, error) {
	at := bytes.Index(text, []byte(fitKey))
	if at < 0 || fitText == nil || !bytes.HasPrefix(text[at:], fitText) {
		return shard.Decode(text)
	}
	m, err := shard.Decode(slices.Concat(text[:at], text[at+len(fitText):]))
	if err == nil {
		m.Fit = fit
	}
	return m, err
}

// aroundFit returns the text of a manifest before and after its fit.
func aroundFit(m shard.Manifest) (before, after []byte) {
	m.Fit = shard.Fit{}
	before, after, _ = bytes.Cut(m.Encode(), []byte(emptyFit))
	return before, after
}

// fitText returns the fit, with its key, in the text of m. It returns nil if this build would write the
// rest of the text differently.
func fitText(m *shard.Manifest, text []byte) []byte {
	before, after := aroundFit(*m)
	text, begins := bytes.CutPrefix(text, before)
	text, ends := bytes.CutSuffix(text, after)
	if !begins || !ends {
		return nil
	}
	return text
}

// Digest identifies a resolved job together with its encoded manifests. Checkpoints record it, so it must not change.
func Digest(spec, train, test, validation []byte) string {
	parts := [][]byte{spec, train, test}
	if len(validation) > 0 {
		parts = append(parts, validation)
	}

	h := sha256.New()
	for _, p := range parts {
		fmt.Fprintf(h, "%d:", len(p))
		h.Write(p)
	}
	return hex.EncodeToString(h.Sum(nil))
}
