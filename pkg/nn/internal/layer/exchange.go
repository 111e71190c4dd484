package layer

// Exchanges returns the largest number of words per lane that ranks exchange while they go through a layer.
func Exchanges(f *Fitted) int { return f.shared }

// ExchangedWords returns the usual length of one such exchange.
func ExchangedWords(f *Fitted, lanes int) int {
	return min(fixedSumWords(f.summed, lanes), lanes*f.shared)
}

// Pooled returns the length of View.Pooled.
func Pooled(f *Fitted) int { return f.pooled }

// sharedWords holds a layer's words for every lane of a step, on all ranks.
type sharedWords struct {
	words []int32
	each  int
}

// Lanes returns the number of lanes.
func (s sharedWords) Lanes() int { return len(s.words) / s.each }

// Words returns the words of a lane.
func (s sharedWords) Words(lane int) []int32 { return s.words[lane*s.each:][:s.each] }

// sharedWords returns zeroed words. The layer fills in those of the local lanes and then
// calls exchange. They are valid until the next call.
func (p *Pass) sharedWords() sharedWords {
	s := sharedWords{p.v.Shared[:p.v.Room.Lanes*p.v.Node.Fitted.shared], p.v.Node.Fitted.shared}
	clear(s.words)
	return s
}

// local returns the words of local lane i.
func (s sharedWords) local(p *Pass, i int) []int32 { return s.Words(p.v.Batch.Lanes[i]) }

// Exchange fills in the words of the other ranks. After an error the step is discarded,
// whatever the layers still compute.
func (v *View) Exchange(words []int32) {
	if v.Share != nil && *v.Err == nil {
		*v.Err = v.Share(words)
	}
}
