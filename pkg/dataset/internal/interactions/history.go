package interactions

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
)

// event is an item of a history: twice its number, plus 1 if its rating is low.
type event uint32

func (e event) item() int32 { return int32(e >> 1) }

func (e event) liked() bool { return e&1 == 0 }

// as returns the event with another number for its item.
func (e event) as(item int32) event { return event(item)<<1 | e&1 }

// history lists the items of a user in the order of time.
type history []event

// liked counts the liked items.
func (h history) liked() (n int) {
	for _, e := range h {
		if e.liked() {
			n++
		}
	}
	return n
}

// before returns the history before its last n liked items.
func (h history) before(n int) history {
	for ; n > 0 && len(h) > 0; h = h[:len(h)-1] {
		if h[len(h)-1].liked() {
			n--
		}
	}
	return h
}

// log holds the histories of a file.
type log struct {
	users     []string  // in the order of the file
	histories []history // by user
	items     []string  // the most liked first
	likes     []int64   // by item
	minRating float64
	seen      core.Part
	// Of the complete rows of the file, some are left out because they repeat an item.
	rows, repeated int64
}

// collector makes histories of rows.
type collector struct {
	minRating float64
	repeats   bool
	places    []int // by item, its first place in the current history, if that has it
}

// history returns the history of a user's rows. An item that the user has several times gets its last
// rating. Without repeats it keeps only its first place.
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

// countLikes returns how often histories like each item.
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

// sortItems numbers the items by their likes, so that frequent ones take few bytes in an index.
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

// numbersOf returns the place of each item in a list, counted from 1.
func numbersOf(items []string) map[string]int32 {
	numbers := make(map[string]int32, len(items))
	for i, name := range items {
		numbers[name] = int32(i) + 1
	}
	return numbers
}

// renumber gives the items the numbers that they have in a list, and returns how many liked events it
// removed because the list lacks theirs.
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

// sortedByItem reports whether nearly all items follow one with a lower id, as text or as a number.
func (l *log) sortedByItem() bool {
	var pairs, asText, asNumber int
	for _, h := range l.histories {
		for i := 1; i < len(h); i++ {
			a, b := l.items[h[i-1].item()], l.items[h[i].item()]
			if pairs++; a < b {
				asText++
			}
			if len(a) < len(b) || len(a) == len(b) && a < b {
				asNumber++
			}
		}
	}
	return pairs >= 100 && 20*max(asText, asNumber) >= 19*pairs
}

// index holds histories so that one is found without decoding the others:
//
//	| users | offset of each entry, and of the end | entries, sorted by id |
//	entry: | length of the id | id | events |
//
// The first two parts are little-endian uint32; lengths and events are varints.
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

var errDamaged = errors.New("the histories in the model file are damaged; copy or train it again")

// find returns the history of a user, or nil. It checks that all item numbers are below items.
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
