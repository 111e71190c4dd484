package exec

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// featureCache caches the output of the model's fixed layers for each record, keyed by the record's id. A layer is
// fixed if it has no trained parameters, uses no random numbers, and reads only the record or other fixed layers. Its
// output for a record is then bit-identical in every epoch, whatever else the batch contains.
type featureCache struct {
	train, test *featureStore // the caches for training and for evaluation; each may be nil
	// Source is where the records of evaluations and predictions come from. It selects the cache that they use.
	Source  Source
	missing []int        // the rows of the current batch whose features are not cached
	missed  record.Batch // a batch of only the records whose features are not cached
}

// Source identifies the dataset that the ids in Batch.Records refer to.
type Source uint8

const (
	// UnstatedRecords is the default. Evaluations are assumed to read EvaluatedRecords, and predictions OtherRecords.
	UnstatedRecords Source = iota
	// TrainingRecords are the records of the training steps.
	TrainingRecords
	// EvaluatedRecords are the records that are evaluated after each epoch.
	EvaluatedRecords
	// OtherRecords are never cached.
	OtherRecords
)

// storeFor returns the cache for the records of a pass, or nil if they have none.
func (c *featureCache) storeFor(p *Pass) *featureStore {
	switch {
	case c.readsTraining(p):
		return c.train
	case c.Source == EvaluatedRecords, c.Source == UnstatedRecords && !p.predicts:
		return c.test
	}
	return nil
}

// readsTraining reports whether a pass computes training records.
func (c *featureCache) readsTraining(p *Pass) bool { return p.Train || c.Source == TrainingRecords }

// featureStore caches the outputs of the model's leading frozen layers, called features, for either the training or the
// test records.
type featureStore struct {
	slot  map[int64]int
	data  []float32 // data holds the cached features, as one row of Plan.FeatureSize elements for each cached record.
	slots int
}

// layerPart selects the layers of a network to run.
type layerPart uint8

const (
	allLayers layerPart = iota
	fixedLayers
	freeLayers
)

// Allocate creates the cache. The arguments train and test limit the number of training and of test records in it, and
// bytes limits its total size. The training records take priority.
func (c *featureCache) Allocate(e *Executor, bytes, train, test int64) {
	*c = featureCache{}
	each, rows := int64(e.Plan.FeatureSize), e.Mem.maxRows
	if each == 0 {
		return
	}
	left := bytes / (4 * each)
	store := func(records int64) *featureStore {
		n := min(records, left)
		if n <= 0 {
			return nil
		}
		left -= n
		return &featureStore{slot: make(map[int64]int, n), data: make([]float32, n*each), slots: int(n)}
	}
	c.train, c.test = store(train), store(test)
	c.missing, c.missed.Rows = make([]int, 0, rows), make([]int, 0, e.Mem.maxLanes+1)
	for _, f := range e.Plan.Features {
		column := record.Column{Offsets: make([]int, 0, rows+1)}
		if f.Tokens > 0 {
			column.I32 = make([]int32, 0, rows*shapes.Size(f.Shape))
		} else {
			column.F32 = make([]float32, 0, rows*shapes.Size(f.Shape))
		}
		c.missed.Inputs = append(c.missed.Inputs, column)
	}
}

// Clear discards all cached features, but keeps the memory.
func (c *featureCache) Clear() {
	for _, s := range [...]*featureStore{c.train, c.test} {
		if s != nil {
			clear(s.slot)
		}
	}
}

// cached returns the cache of frozen layers' outputs that applies to the current batch. It returns nil if caching is
// off, or if the network's input x is something other than the batch's own records.
func (n *Network) cached(x []float32) *featureStore {
	b := n.S.Batch
	own := n.ReadsBatch() || len(x) > 0 && len(b.Inputs[0].F32) > 0 && &x[0] == &b.Inputs[0].F32[0]
	if n.Number != 0 || !own || len(b.Records) < b.Len() {
		return nil
	}
	return n.S.E.Cache.storeFor(&n.Pass)
}

// Run applies the network to its input x. If the outputs of its leading frozen layers are cached, it runs those layers
// only for the records that are missing from the cache. Unless the second argument is true, it skips a final activation
// that is fused into the loss, such as a softmax before cross-entropy.
func (n *Network) Run(x []float32, whole bool) { n.runWith(n.cached(x), n.S.Batch, whole) }

// runWith implements Run for batch b, whose features are cached in the given store. The store may be nil.
func (n *Network) runWith(store *featureStore, b *record.Batch, whole bool) {
	e := n.S.E
	n.part = allLayers
	if store == nil {
		n.apply(n.Plan().From, whole, allLayers)
		return
	}
	c := &e.Cache
	c.missing = c.missing[:0]
	for r, id := range b.Records[:b.Len()] {
		if _, ok := store.slot[id]; !ok {
			c.missing = append(c.missing, r)
		}
	}
	// Run the leading frozen layers on only the records that are missing from the cache, and cache their output.
	if m := len(c.missing); m > 0 {
		if m < b.Len() {
			n.Pass.Batch = c.gather(e.Plan, b)
			e.bind(n.Pass.Batch)
		}
		n.apply(n.Plan().From, whole, fixedLayers)
		n.Pass.Batch = b
		e.bind(b)
		if n.S.Err != nil { // After an error, some layers may have been skipped, so their output must not be cached.
			return
		}
		store.keep(e, b)
	}
	// Combine the cached and the newly computed outputs of the frozen layers, and run the remaining layers on them.
	store.spread(e, b)
	n.part = freeLayers
	n.apply(n.Plan().From, whole, freeLayers)
}

// gather copies the records of b whose features are not cached into a batch of their own, and returns it.
func (c *featureCache) gather(p *graph.Plan, b *record.Batch) *record.Batch {
	m := &c.missed
	m.Epoch, m.Step, m.Lanes, m.Rows = b.Epoch, b.Step, b.Lanes, m.Rows[:0]
	m.EpochOffset, m.StepOffset = b.EpochOffset, b.StepOffset
	k := 0
	for _, end := range b.Rows {
		for k < len(c.missing) && c.missing[k] < end {
			k++
		}
		m.Rows = append(m.Rows, k)
	}
	for i, f := range p.Features {
		from, to := b.Inputs[i], &m.Inputs[i]
		to.F32, to.I32, to.Offsets = to.F32[:0], to.I32[:0], append(to.Offsets[:0], 0)
		for k, r := range c.missing {
			first, end, width := r, r+1, shapes.Size(f.Shape)
			if f.Variable {
				first, end, width = from.Offsets[r], from.Offsets[r+1], shapes.Size(f.Shape[1:])
			}
			to.Offsets = append(to.Offsets, to.Offsets[k]+end-first)
			if f.Tokens > 0 {
				to.I32 = append(to.I32, from.I32[first*width:end*width]...)
			} else {
				to.F32 = append(to.F32, from.F32[first*width:end*width]...)
			}
		}
	}
	return m
}

// keep adds the newly computed outputs of the frozen layers to the cache, as long as it has free slots. It reads them
// from the first rows of the executor's activation buffers.
func (s *featureStore) keep(e *Executor, b *record.Batch) {
	for k, r := range e.Cache.missing {
		slot := len(s.slot)
		if _, twice := s.slot[b.Records[r]]; twice || slot == s.slots {
			continue
		}
		s.slot[b.Records[r]] = slot
		to := s.data[slot*e.Plan.FeatureSize:]
		for _, v := range e.Plan.Edges {
			each := e.Plan.Values[v].Size
			to = to[copy(to[:each], e.Mem.Acts[v][k*each:]):]
		}
	}
}

// spread puts the features of every record of b into that record's row of the activations. Cached features are copied
// from the store. Newly computed features are moved from the first rows, last record first, so that none is overwritten
// before it has been moved.
func (s *featureStore) spread(e *Executor, b *record.Batch) {
	at, missing := 0, e.Cache.missing
	for _, v := range e.Plan.Edges {
		each, acts := e.Plan.Values[v].Size, e.Mem.Acts[v]
		k := len(missing) - 1
		for r := b.Len() - 1; r >= 0; r-- {
			if k >= 0 && missing[k] == r {
				copy(acts[r*each:][:each], acts[k*each:])
				k--
			} else {
				copy(acts[r*each:][:each], s.data[s.slot[b.Records[r]]*e.Plan.FeatureSize+at:])
			}
		}
		at += each
	}
}
