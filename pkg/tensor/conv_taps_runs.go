package tensor

// tapRuns computes the weight gradient of a convolution by taps with whole runs divided among the threads.
//
// The first layers of a network have many pixels and few channels. One run of their tokens is then too little work for
// many threads, but there are many runs. Each thread therefore quantizes and multiplies whole runs by itself. Only the
// last operation of a run depends on the lane's earlier runs: the fused multiply-add that applies the scales of dy's
// channels, and adds to the lane's gradient. A second job does that for all runs in order.
type tapRuns struct {
	tokens tapTokens // tokens describes the convolution and its operands.
	runs   []tapRun
	batch  []tapRun // batch holds the runs that are being computed.
	// products holds one slot for each run of the batch: its product (OutC, depth) without the scales of the rows, followed
	// by those scales.
	products []float32
	lanes    []float32 // lanes holds the float32 gradient of each lane, with channels-last filters.
	parts    int
}

// tapRun is a range of the tokens of one lane.
type tapRun struct {
	lane   int
	tokens interval
}

// runsPerThread is the number of runs that a thread computes before their products are added up.
const runsPerThread = 4

// list lists the runs of the lanes with the given boundaries, which count tokens. It reports whether it pays to divide
// them among the threads. For that, they must keep most threads busy, and a run's product must be smaller than its
// operands, because it is written and read once more.
func (j *tapRuns) list(e *Engine, c *Conv, rows []int) bool {
	j.runs = j.runs[:0]
	for lane := range len(rows) - 1 {
		all := interval{rows[lane], rows[lane+1]}
		for i, runs := 0, pieceCount(all.len(), mixedRun); i < runs; i++ {
			j.runs = append(j.runs, tapRun{lane, all.piece(i, runs)})
		}
	}

	size := c.OutC * c.depth()
	busy := e.threads > 1 && 4*len(j.runs) >= 3*pieces(len(j.runs), 1, e.threads)
	small := len(j.runs)*size <= (rows[len(rows)-1]-rows[0])*(c.InC+c.OutC) && max(len(rows)-1, e.threads)*size <= maxLaneSums
	return busy && small && len(j.runs) > 0
}

// add adds the gradients of the listed runs to the integer gradient dst, which has the given number of lanes.
func (j *tapRuns) add(e *Engine, q *tapTokens, dst *Grad, lanes int) {
	j.tokens = *q
	c := &j.tokens.c
	size, taps := c.OutC*c.depth(), c.KH*c.KW
	sums := e.zeros.take(lanes * size)
	j.lanes = sums
	if taps > 1 {
		e.filters = grow(e.filters, lanes*size)
		j.lanes = e.filters[:lanes*size]
		e.Fill(j.lanes, 0)
	}

	most := min(runsPerThread, maxLaneSums/size/e.threads) * e.threads
	j.products = grow(j.products, min(most, len(j.runs))*j.slotSize())
	for first := 0; first < len(j.runs); first += most {
		j.batch = j.runs[first:min(first+most, len(j.runs))]
		e.Parallel(j, len(j.batch), len(j.batch)*size*j.batch[0].tokens.len())
		j.parts = threadsFor(len(j.batch)*size, e.k.eachPart, min(e.threads, c.OutC))
		e.pool.run(j, j.parts)
	}

	if taps > 1 {
		e.transposeImages(sums, j.lanes, lanes*c.OutC, taps, c.InC)
	}
	e.sumLanes(dst, 0, lanes, sums)
	j.tokens, j.lanes = tapTokens{}, nil
}

func (j *tapRuns) slotSize() int {
	c := &j.tokens.c
	return c.OutC*c.depth() + pieces(c.OutC, 1, blockWidth)
}

// slot returns the product and the scales of run i of the batch.
func (j *tapRuns) slot(i int) (product, scales []float32) {
	c, slot := &j.tokens.c, j.products[i*j.slotSize():]
	return slot[:c.OutC*c.depth()], slot[c.OutC*c.depth():][:c.OutC]
}

// Run implements Tasks. It computes the slot of run i of the batch.
func (j *tapRuns) Run(e *Engine, i int) {
	q, p := &e.taps.tokens, &e.mixed.product
	product, scales := j.slot(i)
	*p = mixedProduct{c: product, terms: append(p.terms[:0], mixedTerm{tokens: j.batch[i].tokens})}
	*q = j.tokens
	q.quantize(e)

	copy(scales, p.terms[0].aScales)
	e.Fill(p.terms[0].aScales[:len(scales)], 1)
	p.Accumulate = false
	e.multiplyTerms()

	*p = mixedProduct{terms: p.terms[:0]}
	*q = tapTokens{}
}

// part scales some rows of the batch's products, and adds them to the gradients of their lanes.
func (j *tapRuns) part(w *worker, part int) {
	c := &j.tokens.c
	rows, depth := interval{0, c.OutC}.piece(part, j.parts), c.depth()
	v := w.resetVec(depth)
	for i, run := range j.batch {
		product, scales := j.slot(i)
		for r := rows.from; r < rows.to; r++ {
			v.p, v.x, v.s0 = start(j.lanes[(run.lane*c.OutC+r)*depth:]), start(product[r*depth:]), bits(scales[r])
			v.y = v.p
			w.k.opAxpy(v)
		}
	}
}
