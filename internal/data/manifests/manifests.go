// Package manifests encodes and decodes the manifests of all splits of a dataset together.
//
// The splits share their fit, which holds the preprocessing parameters that were learned from the training data. The
// fit takes megabytes for a wide table or a large vocabulary, so this package converts it only once.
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

// fitKey is the JSON key of a manifest's preprocessing parameters. Its first occurrence in the text is always the real
// key, because no map precedes it and quotes inside strings are escaped.
const (
	fitKey   = `,"fit":`
	emptyFit = fitKey + "{}"
)

// Encode returns the same bytes as Manifest.Encode for each manifest. A nil manifest is encoded as nil.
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

// Decode decodes each text as shard.Decode does. An empty text after the first gives a nil manifest. Manifests with the
// same Fit as the first share its memory.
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

// decodeWith decodes a manifest, given the preprocessing parameters (shard.Fit) of another manifest in both decoded and
// JSON form. If the text contains the same JSON, the decoded parameters are reused instead of being parsed again.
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

// aroundFit returns the parts of a manifest's JSON that come before and after its "fit" member.
func aroundFit(m shard.Manifest) (before, after []byte) {
	m.Fit = shard.Fit{}
	before, after, _ = bytes.Cut(m.Encode(), []byte(emptyFit))
	return before, after
}

// fitText extracts the "fit" member, which holds the preprocessing parameters, from the JSON text of a manifest. The
// result includes the key. It is nil if the rest of the text differs from how this build would encode the manifest.
func fitText(m *shard.Manifest, text []byte) []byte {
	before, after := aroundFit(*m)
	text, begins := bytes.CutPrefix(text, before)
	text, ends := bytes.CutSuffix(text, after)
	if !begins || !ends {
		return nil
	}
	return text
}

// Digest returns a hash of a fully configured job together with its encoded manifests. Checkpoints record it, so its
// definition must not change.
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
