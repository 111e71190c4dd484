package tables

import (
	"fmt"
	"hash/fnv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
)

const (
	// maxCompared limits how many token sequences are remembered when looking for texts that tokenize identically.
	maxCompared = 1 << 18
	// manyCollisions is the warning threshold for the fraction of texts that have the same tokens as a different text.
	manyCollisions = 0.01
)

// collisions counts the texts that produce the same tokens as an earlier, different text. An embedding model cannot
// tell such texts apart. Texts that differ only in case or spacing count as the same text.
type collisions struct {
	first map[uint64]uint64 // maps the hash of a token sequence to the hash of the first text that produced it
	count int64
}

// seeTokens records a text and its encoded tokens, to detect different texts that tokenize identically. It does so only
// for contrastive data, whose rows are pairs of an anchor and a positive.
func (c *RowEncoder) seeTokens(text string, tokens []byte) {
	if anchor, _ := c.Opts.roles(); c.Opts.Target == "" && c.Opts.Inputs[anchor] != nil && !c.Opts.unlabelled {
		c.collisions.add(text, tokens)
	}
}

func (c *collisions) add(text string, tokens []byte) {
	hash := func(b []byte) uint64 {
		h := fnv.New64a()
		h.Write(b)
		return h.Sum64()
	}
	if c.first == nil {
		c.first = map[uint64]uint64{}
	}
	key, value := hash(tokens), hash([]byte(strings.Join(strings.Fields(unicode15.ToLower(text)), "")))
	if first, seen := c.first[key]; seen && first != value {
		c.count++
	} else if !seen && len(c.first) < maxCompared {
		c.first[key] = value
	}
}

func (w *warner) warnCollisions() {
	if n := w.collisions.count; float64(n) > manyCollisions*float64(w.read.Texts) {
		which := map[bool]string{true: "training", false: "held-out"}[w.training]
		topic := core.Topic{Kind: "collisions", Amount: fmt.Sprintf("%d of %d texts", n, w.read.Texts)}
		w.warnAbout(topic, "columns", "%d of %d %s texts have the same tokens as a different text, so the model cannot tell them apart; "+
			"use a model or a vocabulary that knows their language, or increase data.length if they differ only near the end", n, w.read.Texts, which)
	}
}
