package partition

import (
	"cmp"
	"slices"
	"sort"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// draw selects the records for one held-out set, either the test set or the validation set.
type draw struct {
	Holdout
	records []record // the records to choose from; never empty
	keys    int      // number of distinct classes, bins, groups or times; every record's key is less than this
	random  philox.Stream
	content *Content // nil if the records are drawn by their numbers
	maxSize int      // the most records that the floor of content may add to the set
	hold    func(record)
}

// counts returns the number of records with each key.
func (d *draw) counts() []int {
	counts := make([]int, d.keys)
	for _, r := range d.records {
		counts[r.key]++
	}
	return counts
}

func shuffle[T any](random philox.Stream, s []T) {
	random.Shuffle(len(s), func(i, j int) { s[i], s[j] = s[j], s[i] })
}

// sortByNumber sorts records by their number in linear time. The numbers must be distinct.
func sortByNumber(records []record) {
	byNumber := func(a, b record) int { return cmp.Compare(a.number, b.number) }
	if slices.IsSortedFunc(records, byNumber) {
		return
	}
	// Each entry holds the record's key plus 1, so that 0 can mean that there is no such record.
	keys := make([]uint32, slices.MaxFunc(records, byNumber).number+1)
	for _, r := range records {
		keys[r.number] = r.key + 1
	}
	records = records[:0]
	for number, key := range keys {
		if key > 0 {
			records = append(records, record{uint32(number), key - 1})
		}
	}
}

// atRandom holds out a random selection of the records. If the records are labeled with classes and a fraction is held
// out, it leaves at least one record of each class for training.
func (d *draw) atRandom(classes bool) {
	if d.content != nil {
		d.content.sort(d.records, d.Seed)
	} else {
		sortByNumber(d.records)
		shuffle(d.random, d.records)
	}
	if d.Folds > 0 {
		d.randomFold()
		return
	}
	counts, wanted := d.counts(), d.size(len(d.records))
	quotas := slices.Clone(counts)
	if classes {
		for key := range quotas {
			quotas[key] = max(quotas[key]-1, 0)
		}
	}
	if d.Stratify {
		quotas = d.apportion(wanted, counts, quotas)
	}

	reserved, wanted := d.reserve(wanted, counts, quotas)
	for _, r := range d.records {
		switch {
		case reserved[r.key] > 0 && d.content.isBelowFloor(r):
			d.hold(r)
			reserved[r.key]--
		case wanted > 0 && quotas[r.key] > 0 && d.content.mayHold(r):
			d.hold(r)
			wanted--
			quotas[r.key]--
		}
	}
}

// randomFold distributes the shuffled records to the folds round-robin, and holds out the selected fold. For a
// stratified split it distributes them one class or bin at a time, so that each fold gets an equal part of every class
// or bin.
func (d *draw) randomFold() {
	next := make([]int, d.keys) // next holds, for each class or bin, the position of its next record.
	position := 0
	for key, n := range d.counts() {
		next[key], position = position, position+n
	}
	for i, r := range d.records {
		if d.Stratify {
			i = next[r.key]
			next[r.key]++
		}
		if i%d.Folds == d.Fold-1 {
			d.hold(r)
		}
	}
}

// apportion divides the wanted number of held-out records among the classes or bins, in proportion to their sizes. It
// uses the largest remainder method, and gives no class or bin more than its limit.
func (d *draw) apportion(wanted int, counts, limits []int) []int {
	n, left := sum(counts), wanted
	quotas, order := make([]int, d.keys), make([]int, d.keys)
	for key, count := range counts {
		quotas[key], order[key] = min(count*wanted/n, limits[key]), key
		left -= quotas[key]
	}
	shuffle(d.random, order) // Shuffle first, so that the stable sort breaks ties at random.
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(counts[b]*wanted%n, counts[a]*wanted%n) })
	for left > 0 && len(order) > 0 {
		order = slices.DeleteFunc(order, func(key int) bool { return quotas[key] == limits[key] })
		for _, key := range order[:min(left, len(order))] {
			quotas[key]++
			left--
		}
	}
	return quotas
}

// byTime holds out the most recent records, which must be sorted by time. For cross-validation it cuts the records into
// Folds+1 consecutive windows, and fold i holds out window i+1. It returns the records after that window, which must
// not be used for training.
func (d *draw) byTime() (later []record) {
	n := len(d.records)
	from, to := d.cut(n-d.size(n)), n
	if d.Folds > 0 {
		from = d.cut(n * d.Fold / (d.Folds + 1))
	}
	if d.Fold < d.Folds {
		to = d.cut(n * (d.Fold + 1) / (d.Folds + 1))
	}
	for _, r := range d.records[from:to] {
		d.hold(r)
	}
	return d.records[to:]
}

// cut moves a boundary between two splits, given as an index into the sorted records, to the closest index where the
// timestamp changes. Records with the same time then stay in the same split. If all records have the same time, it
// returns the number of records.
func (d *draw) cut(at int) int {
	n := len(d.records)
	key := d.records[min(at, n-1)].key
	before := sort.Search(n, func(i int) bool { return d.records[i].key >= key })
	after := sort.Search(n, func(i int) bool { return d.records[i].key > key })
	if before == 0 || after < n && after-at < at-before {
		return after
	}
	return before
}

// byGroup holds out randomly chosen groups, always keeping the records of a group together.
func (d *draw) byGroup() {
	if d.content != nil {
		d.lowestGroups()
		return
	}

	sizes := d.counts()
	var groups []int
	for group, size := range sizes {
		if size > 0 {
			groups = append(groups, group)
		}
	}
	shuffle(d.random, groups)
	if d.Folds > 0 {
		groups = d.groupFold(groups, sizes)
	} else {
		groups = nearestGroups(groups, sizes, d.size(len(d.records)))
	}
	held := make([]bool, d.keys)
	for _, group := range groups {
		held[group] = true
	}
	for _, r := range d.records {
		if held[r.key] {
			d.hold(r)
		}
	}
}

// groupFold returns the groups that belong to the selected fold. To balance the folds, it assigns the groups from
// largest to smallest, each to the fold that has the fewest records so far.
func (d *draw) groupFold(groups, sizes []int) (chosen []int) {
	slices.SortStableFunc(groups, func(a, b int) int { return cmp.Compare(sizes[b], sizes[a]) })
	folds := make([]int, d.Folds)
	for _, group := range groups {
		smallest := slices.Index(folds, slices.Min(folds))
		folds[smallest] += sizes[group]
		if smallest == d.Fold-1 {
			chosen = append(chosen, group)
		}
	}
	return chosen
}

// nearestGroups chooses whole groups of records to hold out. To get close to the wanted number of records, it
// reconsiders its last revisedGroups choices, and picks their replacements from up to searchedGroups groups.
const (
	revisedGroups  = 16
	searchedGroups = 256
)

// nearestGroups selects at least one group of records, so that their total size is as close to the wanted size as it
// can get. It takes groups in the given order while they fit, and then solves a subset sum problem to choose the last
// few.
func nearestGroups(groups, sizes []int, wanted int) []int {
	n := 0
	for sum := 0; n < len(groups) && sum+sizes[groups[n]] <= wanted; n++ {
		sum += sizes[groups[n]]
	}
	n = max(n-revisedGroups, 0)
	chosen, candidates := slices.Clone(groups[:n]), groups[n:min(n+searchedGroups, len(groups))]
	for _, group := range chosen {
		wanted -= sizes[group]
	}
	smallest := sizes[slices.MinFunc(candidates, func(a, b int) int { return cmp.Compare(sizes[a], sizes[b]) })]
	// last[sum] is 1 plus the index of the candidate that first reached that sum, or 0 if the sum is not reachable.
	last := make([]uint16, max(2*wanted, smallest)+1)
	for i := 0; i < len(candidates) && last[wanted] == 0; i++ {
		size := sizes[candidates[i]]
		for sum := len(last) - 1; sum >= size; sum-- {
			if last[sum] == 0 && (sum == size || last[sum-size] != 0) {
				last[sum] = uint16(i + 1)
			}
		}
	}
	best, distance := smallest, func(sum int) int { return max(sum-wanted, wanted-sum) }
	for sum := range last {
		if last[sum] != 0 && distance(sum) < distance(best) {
			best = sum
		}
	}
	for ; best > 0; best -= sizes[chosen[len(chosen)-1]] {
		chosen = append(chosen, candidates[last[best]-1])
	}
	return chosen
}
