package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
)

// ChunkedHead is the last layer of a language model, computed together with its cross-entropy loss. The logits, of
// shape (positions, vocabulary), would otherwise be the largest buffer of a step. Instead, one chunk of rows at a time
// goes through the layer, the loss, the metrics and the layer's backward pass. Rows of weight 0 are skipped.
//
// A chunk holds either whole lanes (slices of the batch) or a part of one lane, whose sums continue in the next chunk.
// The result therefore does not depend on which lanes a worker has. In float32 it does not depend on the size of the chunks
// either.
type ChunkedHead struct {
	layer.Dense
	Node *Node
	Rows int // the largest number of rows in a chunk
}

const (
	// chunkedClasses is the smallest vocabulary whose logits are computed in chunks.
	chunkedClasses = 1024
	// chunkRows is the largest number of rows in a chunk of logits. It is large enough to amortize reading the weights
	// once per chunk. Changing it would change the results of mixed precision.
	chunkRows = 256
)

// FindChunkedHead returns a ChunkedHead with the given number of rows per chunk, if the model ends in a dense layer
// that predicts a class at each position. The first argument is the smallest number of classes that qualifies. For
// other models it returns nil.
func (p *Plan) FindChunkedHead(classes, rows int) *ChunkedHead {
	h := &p.Heads[0]
	_, isCrossEntropy := h.Objective.(objective.CrossEntropy)
	if !isCrossEntropy || p.MultiOutput() || !p.Recipe.Supervised || h.Logits != h.Value ||
		h.Truth.Mixed || h.Truth.Classes < classes || len(h.Truth.Shape) == 0 ||
		h.Truth.Along != "" && h.Truth.Names != nil { // Tagging metrics need whole records, which chunks would split.
		return nil
	}
	n := p.soleProducer(p.Values[h.Logits].Root)
	if n == nil || !p.Backward(n.Number) || slices.ContainsFunc(p.Nodes, func(n Node) bool { return n.Loss }) {
		return nil
	}
	if d, ok := n.Layer.(layer.Dense); ok && d.Linear() && n.Extra == 0 && d.Out == h.Truth.Classes {
		return &ChunkedHead{Dense: d, Node: n, Rows: rows}
	}
	return nil
}

// IsChunked reports whether n is the final layer whose logits are computed in chunks.
func (p *Plan) IsChunked(n *Node) bool {
	return p.Chunked != nil && p.Chunked.Node.Number == n.Number
}
