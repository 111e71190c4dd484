package layer

// Exchanges returns the largest number of int32 words per lane that workers all-reduce inside the layer, as batch
// normalization does. It returns 0 if the layer does not communicate.
func Exchanges(f *Fitted) int { return f.shared }

// ExchangedWords returns the typical size, in int32 words, of one all-reduce inside the layer.
func ExchangedWords(f *Fitted, lanes int) int {
	return min(fixedSumWords(f.summed, lanes), lanes*f.shared)
}

// Pooled returns the number of whole-batch statistics, such as the means and variances of batch normalization, that the
// layer stores in View.Pooled.
func Pooled(f *Fitted) int { return f.pooled }

// sharedWords is the buffer with which a layer gathers data from all workers. It has the same number of int32 words for
// each lane of the job.
type sharedWords struct {
	words []int32
	each  int
}

// Lanes returns the number of lanes (slices of the global batch) for which the buffer has space.
func (s sharedWords) Lanes() int { return len(s.words) / s.each }

// Words returns the part of the buffer that belongs to the given lane (slice of the batch).
func (s sharedWords) Words(lane int) []int32 { return s.words[lane*s.each:][:s.each] }

// sharedWords returns a zeroed buffer for gathering data from all workers. The layer fills in the words of its local
// lanes and then calls View.Exchange. The buffer is valid until the next call.
func (p *Pass) sharedWords() sharedWords {
	s := sharedWords{p.v.Shared[:p.v.Room.Lanes*p.v.Node.Fitted.shared], p.v.Node.Fitted.shared}
	clear(s.words)
	return s
}

// local returns the part of the buffer that belongs to this worker's i-th lane (a slice of the batch).
func (s sharedWords) local(p *Pass, i int) []int32 { return s.Words(p.v.Batch.Lanes[i]) }

// Exchange all-reduces the given int32s in place, by summing them over all workers. Entries that only one worker has
// filled in are thereby copied to all others. An error is stored in v.Err. The step is then discarded, so it does not
// matter what the layers compute afterwards.
func (v *View) Exchange(words []int32) {
	if v.Share != nil && *v.Err == nil {
		*v.Err = v.Share(words)
	}
}
