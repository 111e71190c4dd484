package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/objective"
)

// ChunkedHead is the last layer of a language model together with its cross-entropy. The logits,
// (positions, vocabulary), would be the largest buffer of a step. Instead, a chunk of rows at a time
// goes through the layer, the loss, the metrics and the layer's backward pass. Rows of weight 0 are
// skipped. A chunk holds whole lanes or a piece of one, whose sums continue in the next chunk, so
// no bit depends on the size of chunks.
type ChunkedHead struct {
	layer.Dense
	Node *Node
	Rows int // the most in a chunk
}

const (
	// chunkedClasses is the smallest vocabulary for chunks.
	chunkedClasses = 1024
	// chunkRows is enough rows to pay for reading the weights once for each chunk.
	chunkRows = 256
)

// FindChunkedHead returns the head of a model that predicts one of at least that many classes at
// each position, or nil.
func (p *Plan) FindChunkedHead(classes, rows int) *ChunkedHead {
	h := &p.Heads[0]
	_, isCrossEntropy := h.Objective.(objective.CrossEntropy)
	if !isCrossEntropy || p.MultiOutput() || !p.Recipe.Supervised || h.Logits != h.Value ||
		h.Truth.Mixed || h.Truth.Classes < classes || len(h.Truth.Shape) == 0 ||
		h.Truth.Along != "" && h.Truth.Names != nil { // metrics of tags need whole records
		return nil
	}
	n := p.only(p.Values[h.Logits].Root)
	if n == nil || !p.Backward(n.Number) || slices.ContainsFunc(p.Nodes, func(n Node) bool { return n.Loss }) {
		return nil
	}
	if d, ok := n.Layer.(layer.Dense); ok && d.Linear() && n.Extra == 0 && d.Out == h.Truth.Classes {
		return &ChunkedHead{Dense: d, Node: n, Rows: rows}
	}
	return nil
}

// IsChunked reports whether n is the node of a ChunkedHead.
func (p *Plan) IsChunked(n *Node) bool {
	return p.Chunked != nil && p.Chunked.Node.Number == n.Number
}
