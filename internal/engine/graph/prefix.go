package graph

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// Prefix describes the tokens with which many records begin, and the keys and values that attention keeps for them. The
// file exec/prefix.go explains how a step computes them only once.
type Prefix struct {
	Tokens []int32
	// Bounds divides the keys and values of all layers into matrices of the shape (len(Tokens), head width). Each
	// key/value head has two of them, and matrix i has the elements [Bounds[i], Bounds[i+1]).
	Bounds []int
	// First holds, for each node, the index of its first matrix. A further entry holds the number of all matrices.
	First []int
}

// Matrices returns the number of matrices of keys and values.
func (p *Prefix) Matrices() int { return len(p.Bounds) - 1 }

// Size returns the number of elements in all keys and values.
func (p *Prefix) Size() int { return p.Bounds[p.Matrices()] }

// Words returns the length of the vector in which the ranks sum the gradient of the keys and values. The gradient is
// followed by the largest magnitude that each matrix has in each of the given number of lanes.
func (p *Prefix) Words(lanes int) int { return p.Size() + p.Matrices()*lanes }

// prefixObstacle returns the reason why the network cannot share a prefix, or "".
func (p *Plan) prefixObstacle() string {
	text, head := p.Features[0], &p.Heads[0]
	_, crossEntropy := head.Objective.(objective.CrossEntropy)
	isText := len(p.Features) == 1 && text.Variable && text.Tokens > 0 && len(text.Shape) == 1
	predictsTokens := len(p.Targets) == 1 && head.Truth.Along != "" && len(head.Truth.Shape) == 1 && head.Truth.Names == nil && !head.Truth.Mixed
	switch {
	case !isText || !predictsTokens || !crossEntropy || !p.Recipe.Supervised || p.MultiOutput():
		return "the job does not train a language model"
	case p.Local.Steps > 0:
		return "with local_steps, every lane (slice of the batch) trains its own copy of the weights"
	}

	attends := false
	for i := range p.Nodes {
		n := &p.Nodes[i]
		heads, _, shares := layer.SharesPrefix(n.Layer)
		attends = attends || heads > 0
		out := &p.Values[n.OutValue]
		switch {
		case n.Random && n.Factor > 0:
			return fmt.Sprintf("layer %s (%s) draws random numbers for each record, as dropout does", n.OwnName(), n.Kind)
		case n.Sequence != layer.PerPosition && !shares, n.custom, n.Loss, n.Words > 0, !out.Variable, out.Lengths != nil:
			return fmt.Sprintf("layer %s (%s) does not support a shared prefix", n.OwnName(), n.Kind)
		}
	}
	if !attends {
		return "the network has no attention"
	}
	return ""
}

// findPrefix sets Plan.Prefix if the spec has a prefix and the network can share it. Otherwise the records are computed
// in full, which gives the same gradient apart from rounding, so a warning is enough.
func (p compiler) findPrefix() {
	tokens := p.Spec.Prefix
	if len(tokens) == 0 {
		return
	}

	obstacle := p.prefixObstacle()
	if _, outside := Outside(tokens, p.Features[0].Tokens); obstacle == "" && (outside || len(tokens) >= p.Features[0].Shape[0]) {
		obstacle = "no record can begin with these tokens"
	}
	if obstacle != "" {
		p.Warnings.Addf("shared_prefix", "the shared prefix is computed separately for every record, which is slower, because %s", obstacle)
		return
	}

	prefix := &Prefix{Tokens: slices.Clone(tokens), Bounds: []int{0}, First: []int{0}}
	for _, n := range p.Nodes {
		heads, width, _ := layer.SharesPrefix(n.Layer)
		for range 2 * heads {
			prefix.Bounds = append(prefix.Bounds, prefix.Size()+len(tokens)*width)
		}
		prefix.First = append(prefix.First, prefix.Matrices())
	}
	p.Prefix = prefix

	// The backward pass of the prefix adds to the gradient of one lane a second time, and the integer sums need room for
	// that.
	for j := range p.Params {
		p.Params[j].Uses = 2 * max(p.Params[j].Uses, 1)
	}
}

// addPrefixCost adds to c what the shared prefix costs in each step, and what it saves for each record.
func (p *Plan) addPrefixCost(c *cost.Network) {
	// With causal attention, the first tokens of a record cost as much as a record that has only those tokens.
	model := costModel{p, map[string]float64{p.Features[0].Name: float64(len(p.Prefix.Tokens))}}
	alone := model.total()
	c.PrefixTokens = len(p.Prefix.Tokens)
	c.Saved.Forward, c.Saved.Backward = alone.Forward, alone.Backward

	// An output layer that is computed in chunks skips the positions without a loss, so sharing them saves nothing there.
	var skipped *Node
	if p.Chunked != nil {
		skipped = p.Chunked.Node
		forward, backward := model.nodeCost(skipped)
		c.Saved.Forward, c.Saved.Backward, c.Masked = alone.Forward-forward, alone.Backward-backward, forward+backward
	}

	// Each pass over the prefix reads the weights once more, except for that layer and the embedding tables.
	weights := 0
	for j := range p.Params {
		if n := &p.Nodes[p.Params[j].Node]; n != skipped && n.Kind != "embedding" {
			weights += p.Params[j].Size()
		}
	}
	reading := float64(cost.PerPrefixWeight * float64(weights))
	c.Prefix = cost.Prefix{Forward: c.Saved.Forward + reading, Backward: c.Saved.Backward + reading + alone.PerLane, Bytes: float64(4 * p.Prefix.Words(p.Spec.Lanes))}
}

// prefixValues returns the number of 4-byte values that a trainer allocates for the keys and values of the prefix, and
// for their gradient.
func (p Footprint) prefixValues() float64 {
	if p.Prefix == nil {
		return 0
	}
	return float64(p.Prefix.Size() + p.Prefix.Words(2*p.Spec.Lanes))
}
