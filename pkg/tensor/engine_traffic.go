package tensor

// Traffic estimates the memory traffic of the running operation, in bytes. Call it from the function that was passed to
// Serialize, with the number of parts n.
//
// unique is the total size of the operands. read is the sum of the bytes that each part touches, which is larger if
// several parts read the same operand. The tasks of Parallel count as zero, unless they have a method Traffic() int.
func (e *Engine) Traffic(n int) (unique, read int) {
	current := e.pool.job
	if t, ok := current.(*topsJob); ok {
		current = t.job
	}
	switch j := current.(type) {
	case *product:
		return j.split.traffic(n, j.k, 1+flag(j.load))
	case *laneProduct:
		return j.split.traffic(n, j.rows, 2)
	case *laneBlocks:
		return j.split.traffic(j.blocks, j.rows, len(j.sizes))
	case *mixedProduct:
		k, c := 0, 4*j.M*j.N*(1+flag(j.Accumulate))
		for i := range j.terms {
			k += 4 * j.terms[i].words
		}
		return k*(j.M+j.N) + c, k*(j.M*n/j.down+j.N*j.down) + c
	case *convJob:
		x, y := j.plan.c.traffic(j.n)
		return x + y + 4*len(j.w), x*j.channelCuts + y + 4*len(j.w)*j.imageCuts
	case *weightJob:
		c := &j.plan.c
		x, y := c.traffic(j.rows[len(j.rows)-1] - j.rows[0])
		w := 8 * c.OutC * c.depth()
		if j.plan.depthwise != nil {
			return x + y + w, x + y + w
		}
		return x + y + w, x*pieceCount(c.OutC/c.Groups, j.outs) + y*pieceCount(c.InC/c.Groups, j.ins) + w
	}
	unique = streamedBytes(current)
	return unique, unique
}

// traffic implements Engine.Traffic for a matrix product with inner dimension k. passes is the number of times that C
// is read or written.
func (s *split) traffic(parts, k, passes int) (unique, read int) {
	c := passes * s.m * s.n
	return 4 * (k*(s.m+s.n) + c), 4 * (k*(s.m*s.across+s.n*parts/s.across) + c)
}

// traffic returns the sizes in bytes of the input and the output for the given number of images.
func (c *Conv) traffic(images int) (x, y int) {
	return 4 * images * c.InC * c.H * c.W, 4 * images * c.OutC * c.OutH() * c.OutW()
}

// streamedBytes returns the total size in bytes of the operands of a job whose parts all read different data.
func streamedBytes(j job) int {
	switch j := j.(type) {
	case *eachJob:
		return 4 * j.v.n * j.v.operands()
	case *cellJob:
		return 4 * j.v.n * j.rows * j.v.operands()
	case *rowJob:
		return 4 * j.rows * j.cols * atLeast(j.rows*j.cols, j.y, j.x, j.z, j.u, j.dst, j.dst2)
	case *gateJob:
		return 4 * len(j.gate) * atLeast(1, j.gate, j.x, j.y, j.dgate, j.dx, j.dy)
	case *columnJob:
		return 4 * j.n * (j.rows[len(j.rows)-1] - j.rows[0]) * (1 + flag(j.y != nil))
	case *maskJob:
		return 4 * len(j.dst)
	case *transposeJob:
		return 8 * j.plan.c.OutC * j.plan.c.depth()
	case *addLane:
		return 12 * len(j.g)
	case *gatherJob:
		return 8 * len(j.ids) * j.dim
	case *scatterJob:
		return 12 * (j.rows[len(j.rows)-1] - j.rows[0]) * j.dim
	case *panelJob:
		return 8 * j.view.n * j.view.k
	case *copyJob:
		return 8 * j.rows * j.n
	case *laneSumJob:
		return 8 * len(j.lanes)
	case *planeSumJob:
		return 4 * j.size * j.planes.len()
	case *normJob:
		return 4 * j.size() * (1 + atLeast(1, j.y, j.dx, j.dy))
	case *pixelJob:
		return 4 * j.size() * (1 + atLeast(1, j.y, j.dx, j.dy))
	case *poolJob:
		return 4 * (len(j.x) + len(j.y) + len(j.argmax))
	case *winogradJob:
		return j.traffic()
	case *mixedOperands:
		size := 0
		for _, r := range *j {
			size += r.n * r.k
		}
		return 5 * size
	case *mixedBalance:
		return 4 * j.all.len() * (j.m + j.n)
	case *mixedTokens:
		return 5 * j.all.len() * (j.m + j.n)
	case *int8Input:
		return 5 * j.M * j.K
	case *int8Product:
		return j.K*(j.M+j.N) + 4*j.M*j.N
	case *tasksJob:
		if t, ok := j.tasks.(interface{ Traffic() int }); ok {
			return t.Traffic()
		}
	}
	return 0
}

// traffic estimates the bytes that the current stage of a Winograd convolution moves. The first stage is charged for
// the filters. The second is charged for the transformed filters and for its rows of the images.
func (j *winogradJob) traffic() int {
	if !j.second {
		return 4 * len(j.w)
	}
	x, y := j.plan.c.traffic(1)
	return (x+y)*j.rows.len()/j.pass.high + 16*len(j.w)
}

// operands returns the number of input and output pointers of v that are set.
func (v *vector) operands() (n int) {
	for _, p := range v.pointers() {
		n += flag(*p != nil)
	}
	return n
}

// atLeast returns how many of the slices have at least n elements.
func atLeast(n int, slices ...[]float32) (count int) {
	for _, s := range slices {
		count += flag(len(s) >= n)
	}
	return count
}
