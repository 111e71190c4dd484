package metric

// Retrieval is the weighted fraction of rows whose correct candidate is among the K highest-ranked candidates.
//
// If the correct candidate ties with another candidate, the correct candidate ranks lower.
type Retrieval struct{ K int }

// Size implements [Metric]. The two statistics are the total weight of all rows and the total weight of the hits.
func (Retrieval) Size() int { return 2 }

// Add implements Metric.
func (m Retrieval) Add(stats []float64, b *Batch, from, to int) {
	for r := from; r < to; r++ {
		stats[0] += float64(b.Weight[r])
		if int(b.Ranks[r]) < m.K {
			stats[1] += float64(b.Weight[r])
		}
	}
}

// Value implements Metric.
func (Retrieval) Value(stats []float64) float64 { return stats[1] / stats[0] }
