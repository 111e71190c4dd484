package tables

import (
	"fmt"
	"hash/fnv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
)

const (
	// maxCompared bounds the token sequences that collisions remembers.
	maxCompared = 1 << 18
	// manyCollisions is the fraction of the texts from which there is a warning.
	manyCollisions = 0.01
)

// collisions counts the texts that get the tokens of an earlier, different text. A model of
// embeddings cannot tell them apart. Differences in case and spacing do not count.
type collisions struct {
	first map[uint64]uint64 // the hash of a text, by the hash of its tokens
	count int64
}

// seeTokens notes the encoded tokens of a text, if the rows are anchors with their positives.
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
			"use a model or a vocabulary that knows their language, or raise length if they begin alike", n, w.read.Texts, which)
	}
}
