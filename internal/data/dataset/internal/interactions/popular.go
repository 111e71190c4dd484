package interactions

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/ranking"
)

// popularMetrics returns the recall and NDCG of a baseline that recommends the most popular items which a user does not
// have yet. With repeats, the baseline first recommends the user's own most frequent items. It returns nil for the
// training set and for an empty split.
//
// Ties are broken by item ID and not by item index, because the indexes depend on held-out likes.
func (s source) popularMetrics(ids []string, repeats bool) map[string]float64 {
	order := make([]int32, len(s.likes))
	for i := range order {
		order[i] = int32(i)
	}
	if len(order) == 0 {
		return nil
	}
	byLikes := func(a, b int32) int { return cmp.Or(cmp.Compare(s.likes[b], s.likes[a]), cmp.Compare(ids[a], ids[b])) }
	slices.SortFunc(order, byLikes)
	var users int
	var recall, ndcg float64
	var top, relevant []int32
	counts := make([]int, len(order)) // counts[item] is how often the item occurs in the current user's history.
	for at := range s.cuts {
		users, top, relevant = users+1, top[:0], targetItems(relevant[:0], at.next)
		for _, e := range at.past {
			counts[e.item()]++
			if counts[e.item()] == 1 && !e.excludes(repeats) {
				top = append(top, e.item())
			}
		}
		slices.SortFunc(top, func(a, b int32) int { return cmp.Or(counts[b]-counts[a], byLikes(a, b)) })
		top = top[:min(len(top), ranking.Cutoff)]
		for i := 0; i < len(order) && len(top) < ranking.Cutoff; i++ {
			if counts[order[i]] == 0 {
				top = append(top, order[i])
			}
		}
		for _, e := range at.past {
			counts[e.item()] = 0
		}
		recall, ndcg = recall+ranking.Recall(top, relevant), ndcg+ranking.NDCG(top, relevant)
	}
	if users == 0 {
		return nil
	}
	return map[string]float64{"recall_at_10": recall / float64(users), "ndcg_at_10": ndcg / float64(users)}
}
