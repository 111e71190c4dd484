package sums

import (
	"math"
	"strconv"
	"strings"
)

const (
	// tolerance is the relative error of a sum whose terms were rounded for display.
	tolerance = 1e-3
	// minRatio is how many times a sum usually exceeds its last term. Below it, growth may explain the match.
	minRatio = 2.5
	// maxSmallTerms is the number of terms up to which a sum below minRatio is plausible.
	maxSmallTerms = 8
	// Two amounts in a ratio up to these, within priceTolerance, may be quantities at one price.
	maxQuantity, maxNeighborQuantity = 64, 4
	priceTolerance                   = 1e-4
)

// Parts of a score, in bits.
const (
	linkCost      = 6
	lackingBonus  = 8
	maxDigitBits  = 24
	maxSizeBits   = 12
	maxSmallScore = 4  // of a sum below minRatio
	maxDeficit    = 20 // a chain this far behind the best one is given up
)

// prefix describes the numbers of a column up to some row, without zeros.
type prefix struct {
	sum, size float64 // of the numbers, and of their magnitudes
	count     int64
}

// link is a sum in a chain, or the start of the table if its length is 0.
type link struct {
	prefix     // its own number included
	parent     *link
	row        int64
	line       int
	lacks      bool       // the row lacks a field
	hasID      bool       // see counter
	hasOwnText bool       // see Finder.hasOwnText
	labels     []label    // see Finder.labels
	wide       int64      // the rows up to here that are not remarks
	ratio      float64    // of its number to the one before
	open       [3]float64 // what a total of each higher level would be, if it came next
	length     int        // of the chain up to here, as are the following
	recurring  int        // complete rows with the label of their parent
	score      float64
}

// track follows the chains of one column.
type track struct {
	prefix
	best                *link
	recent              [3]*link // the newest first; a chance match must not end the true chain
	first, second, last float64
	firstRow            int64
	firstRecurs         bool // then its digits are no surprise
}

func near(v, sum float64) bool { return math.Abs(v-sum) <= float64(tolerance*math.Abs(v)) }

func (t *track) add(v float64, row int64) {
	switch {
	case v == 0:
		return
	case t.count == 0:
		t.first, t.firstRow = v, row
	case t.count == 1:
		t.second = v
	}
	t.firstRecurs = t.firstRecurs || t.count > 0 && v == t.first
	t.prefix, t.last = t.with(v), v
}

func (p prefix) with(v float64) prefix { return prefix{p.sum + v, p.size + math.Abs(v), p.count + 1} }

// matches reports whether extend may find a chain for v.
func (t *track) matches(v float64) bool {
	if v == 0 {
		return false
	}
	for _, l := range t.recent {
		if l == nil {
			break
		}
		if l.count == t.count || near(v, t.sum-l.sum) {
			return true
		}
	}
	return near(v, t.sum-t.best.sum)
}

// extend adds the row of v to the chain in which it scores best, and reports whether there is one.
func (t *track) extend(v float64, row link) bool {
	var next *link
	for _, parent := range [...]*link{t.best, t.recent[0], t.recent[1], t.recent[2]} {
		if parent == nil || parent.lacks && !row.lacks {
			continue
		}
		if l, ok := t.follow(parent, v, row); ok && l.score > t.best.score-maxDeficit && (next == nil || l.score > next.score) {
			next = new(l)
		}
	}
	if next == nil {
		return false
	}
	if t.recent = [...]*link{next, t.recent[0], t.recent[1]}; next.score >= t.best.score && next.score > 0 {
		t.best = next
	}
	return true
}

// follow makes l the link after parent, and reports whether v is a sum there.
func (t *track) follow(parent *link, v float64, l link) (_ link, ok bool) {
	terms := prefix{t.sum - parent.sum, t.size - parent.size, t.count - parent.count}
	l.prefix, l.parent, l.length, l.recurring, l.open = t.with(v), parent, parent.length+1, parent.recurring, parent.open
	if terms.count > 0 {
		ok = near(v, terms.sum) && math.Abs(v-terms.sum) < math.Abs(v-terms.sum+t.last) // the last term counts
		for level := range l.open {
			l.open[level] += terms.sum
		}
	}
	for level := 0; terms.count == 0 && level < len(l.open); level++ {
		if sum := l.open[level]; near(v, sum) {
			if ok, terms = true, (prefix{sum, math.Abs(sum), 2}); near(v, t.last) { // of one subtotal
				terms.count = 1
			}
		}
		l.open[level] = 0
	}
	if !ok {
		return l, false
	}
	if !l.lacks && parent.length > 0 && alike(l.labels, parent.labels) {
		l.recurring++
	}
	gain := score(v, t.last, terms, l.lacks)
	if parent.score >= certainScore && (l.lacks || terms.count != 1) {
		gain = max(gain, 0)
	}
	if l.score, l.ratio = parent.score+gain, v/t.last; terms.count == 1 {
		l.ratio = parent.ratio // it repeats a number, in any column
	}
	return l, true
}

// scoreOfFirst returns the score of the first number as the sum of all others.
func (t *track) scoreOfFirst(lacks bool) float64 {
	terms := prefix{t.sum - t.first, t.size - math.Abs(t.first), t.count - 1}
	if t.count < 2 || t.firstRecurs || !near(t.first, terms.sum) {
		return 0
	}
	return score(t.first, t.second, terms, lacks)
}

// score returns the score of v as the sum of terms, of which neighbor stands beside it.
func score(v, neighbor float64, terms prefix, lacks bool) float64 {
	v, limit := math.Abs(v), math.Inf(1)
	switch {
	case terms.count == 1 && lacks:
		return -1
	case v >= float64(minRatio*math.Abs(neighbor)):
	case lacks && terms.count <= maxSmallTerms:
		limit = maxSmallScore
	default:
		return -linkCost
	}
	mantissa, _, _ := strings.Cut(strconv.FormatFloat(v, 'e', -1, 64), "e")
	digits, _ := strconv.ParseFloat(strings.Replace(mantissa, ".", "", 1), 64) // it was just formatted
	if !lacks {
		digits = min(digits, quantity(v/math.Abs(neighbor)))
	}
	bits := min(log2(min(digits, v/math.Abs(v-math.Abs(terms.sum)))), maxDigitBits)
	bits += min(max(2*log2(float64(v*float64(terms.count))/terms.size), 0), maxSizeBits)
	if lacks {
		bits += lackingBonus
	}
	return min(bits-linkCost, limit)
}

// quantity returns the numerator of a ratio that is a simple fraction, or infinity. The digits of three times
// a price are no more surprising than a 3.
func quantity(ratio float64) float64 {
	for denominator := 1.0; denominator <= maxNeighborQuantity; denominator++ {
		q := float64(ratio * denominator)
		if whole := math.Round(q); whole <= maxQuantity && math.Abs(q-whole) <= float64(priceTolerance*q) {
			return whole
		}
	}
	return math.Inf(1)
}

// log2 rounds down, and so is the same on every machine.
func log2(v float64) float64 { return math.Logb(v) }
