package interactions

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
)

// event is one entry of a user's history. The upper bits hold the item's index. The lowest bit is set if the user gave
// the item a low rating.
type event uint32

func (e event) item() int32 { return int32(e >> 1) }

func (e event) liked() bool { return e&1 == 0 }

// as returns a copy of the event that refers to the item with the given index.
func (e event) as(item int32) event { return event(item)<<1 | e&1 }

// history lists a user's items in chronological order.
type history []event

// liked returns the number of items in h that do not have a low rating.
func (h history) liked() (n int) {
	for _, e := range h {
		if e.liked() {
			n++
		}
	}
	return n
}

// before returns the prefix of h that precedes its last n liked items.
func (h history) before(n int) history {
	for ; n > 0 && len(h) > 0; h = h[:len(h)-1] {
		if h[len(h)-1].liked() {
			n--
		}
	}
	return h
}

// log holds the histories of all users in one file.
type log struct {
	users     []string  // users holds the user IDs, in order of first appearance.
	histories []history // histories[i] is the history of users[i].
	items     []string  // items holds the item IDs, most liked first.
	likes     []int64   // likes[i] is the number of times that items[i] is liked.
	minRating float64
	seen      core.Part
	// rows is the number of rows in the file that have all required values. The field repeated counts those of them
	// that were dropped because the user already has the item.
	rows, repeated int64
}

// collector builds user histories from table rows.
type collector struct {
	minRating float64
	repeats   bool
	// places[item] is the item's first position in the current history. The entry is stale if that history does not
	// contain the item.
	places []int
}

// history builds a history from one user's rows. If an item occurs several times, its last rating applies. Unless
// c.repeats is set, only its first occurrence is kept.
func (c *collector) history(rows []row) history {
	h := make(history, 0, len(rows))
	for _, r := range rows {
		at := c.places[r.item]
		first := at >= len(h) || h[at].item() != r.item
		if first {
			at, c.places[r.item] = len(h), len(h)
		}
		if first || c.repeats {
			h = append(h, event(0).as(r.item))
		}
		if r.rating < c.minRating {
			h[at] |= 1
		} else if !math.IsNaN(r.rating) {
			h[at] &^= 1
		}
	}
	for i, e := range h {
		h[i] = h[c.places[e.item()]]
	}
	return h
}

// countLikes returns the number of times that each item is liked in histories.
func countLikes(histories []history, items int) []int64 {
	likes := make([]int64, items)
	for _, h := range histories {
		for _, e := range h {
			if e.liked() {
				likes[e.item()]++
			}
		}
	}
	return likes
}

// sortItems renumbers the items by descending number of likes. Popular items thus get small numbers, which take fewer
// bytes as varints in an index.
func (l *log) sortItems() {
	likes, order := countLikes(l.histories, len(l.items)), make([]int, len(l.items))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(likes[b], likes[a]), strings.Compare(l.items[a], l.items[b]))
	})
	var items []string
	for _, i := range order {
		items, l.likes = append(items, l.items[i]), append(l.likes, likes[i])
	}
	l.renumber(items)
}

// numbersOf maps each item to its position in items, counting from 1.
func numbersOf(items []string) map[string]int32 {
	numbers := make(map[string]int32, len(items))
	for i, name := range items {
		numbers[name] = int32(i) + 1
	}
	return numbers
}

// renumber changes each item's index to its position in the given list, and removes the events of items that are not in
// that list. It returns the number of liked events that it removed.
func (l *log) renumber(items []string) (unknown int64) {
	numbers, now := numbersOf(items), make([]int32, len(l.items))
	for i, name := range l.items {
		now[i] = numbers[name] - 1
	}
	for user, h := range l.histories {
		known := h[:0]
		for _, e := range h {
			if item := now[e.item()]; item >= 0 {
				known = append(known, e.as(item))
			} else if e.liked() {
				unknown++
			}
		}
		l.histories[user] = known
	}
	l.items = items
	return unknown
}

// sortedByItem reports whether the histories appear to be sorted by item ID instead of by time. That is the case if
// nearly every item has a higher ID than its predecessor, compared as text or as numbers.
func (l *log) sortedByItem() bool {
	var pairs, asText, asNumber int
	for _, h := range l.histories {
		for i := 1; i < len(h); i++ {
			a, b := l.items[h[i-1].item()], l.items[h[i].item()]
			pairs++
			if a < b {
				asText++
			}
			if len(a) < len(b) || len(a) == len(b) && a < b {
				asNumber++
			}
		}
	}
	return pairs >= 100 && 20*max(asText, asNumber) >= 19*pairs
}

// index is the serialized form of all histories, in which one user can be looked up without decoding the others:
//
//	| number of users | offset of each entry, and of the end | entries, sorted by user ID |
//	entry: | length of the ID | ID | events |
//
// The number of users and the offsets are little-endian uint32 values. Lengths and events are varints.
type index []byte

func (l *log) index() index {
	order := make([]int, len(l.users))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return strings.Compare(l.users[a], l.users[b]) })
	x := make(index, 4*(len(order)+2))
	binary.LittleEndian.PutUint32(x, uint32(len(order)))
	for i, user := range order {
		binary.LittleEndian.PutUint32(x[4*(i+1):], uint32(len(x)))
		x = append(binary.AppendUvarint(x, uint64(len(l.users[user]))), l.users[user]...)
		for _, e := range l.histories[user] {
			x = binary.AppendUvarint(x, uint64(e))
		}
	}
	binary.LittleEndian.PutUint32(x[4*(len(order)+1):], uint32(len(x)))
	return x
}

var errDamaged = errors.New("the user histories in the model file are damaged; copy the file again, or retrain the model")

// find returns the history of a user, or nil if the user is unknown. items is the total number of items. find returns
// errDamaged if the index is malformed, or if it refers to an item that does not exist.
func (x index) find(user string, items int) (h history, err error) {
	word := func(i int) uint64 { return uint64(binary.LittleEndian.Uint32(x[4*i:])) }
	if len(x) < 8 || 4*(word(0)+2) > uint64(len(x)) {
		return nil, errDamaged
	}
	var events []byte
	compare := func(i int) int {
		if word(i+1) <= word(i+2) && word(i+2) <= uint64(len(x)) {
			entry := x[word(i+1):word(i+2)]
			if length, n := binary.Uvarint(entry); n > 0 && length <= uint64(len(entry)-n) {
				events = entry[n+int(length):]
				return strings.Compare(user, string(entry[n:n+int(length)]))
			}
		}
		err = errDamaged
		return 0
	}
	if _, found := sort.Find(int(word(0)), compare); !found || err != nil {
		return nil, err
	}
	for len(events) > 0 {
		e, n := binary.Uvarint(events)
		if n <= 0 || e>>1 >= uint64(items) {
			return nil, errDamaged
		}
		h, events = append(h, event(e)), events[n:]
	}
	return h, nil
}
