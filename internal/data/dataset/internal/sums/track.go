package sums

import (
	"math"
	"strconv"
	"strings"
)

const (
	// tolerance is the relative error allowed in a sum, since its terms may have been rounded for display.
	tolerance = 1e-3
	// minRatio is the factor by which a real sum usually exceeds its last term. Below this ratio, a match may just
	// result from values that grow from row to row.
	minRatio = 2.5
	// maxSmallTerms is the largest number of terms for which a sum is still plausible if it is less than minRatio times
	// its last term.
	maxSmallTerms = 8
	// Two amounts whose ratio is a simple fraction may just be different quantities of one item at the same price.
	// maxQuantity and maxNeighborQuantity are the largest numerator and denominator of such a fraction. priceTolerance
	// is the relative error allowed in the ratio.
	maxQuantity, maxNeighborQuantity = 64, 4
	priceTolerance                   = 1e-4
)

// These are the components of the score, in bits, that rates how likely a row is to be a real sum of other rows.
const (
	linkCost      = 6
	lackingBonus  = 8
	maxDigitBits  = 24
	maxSizeBits   = 12
	maxSmallScore = 4  // upper limit for a sum that is less than minRatio times its last term
	maxDeficit    = 20 // A chain is abandoned once its score is this far below the best chain's score.
)

// prefix holds running totals over a column's non-zero numbers, up to some row.
type prefix struct {
	sum, size float64 // sum of the numbers, and sum of their absolute values
	count     int64
}

// link is one row in a chain, which is a sequence of subtotals and totals in one column. A link whose length is 0
// represents the start of the table.
type link struct {
	prefix     // running totals up to and including this row
	parent     *link
	row        int64
	line       int
	lacks      bool       // The row has an empty field in a column that most rows fill.
	hasID      bool       // The row continues an increasing sequence of numeric ids.
	hasOwnText bool       // The row has its own date or textual id.
	labels     []label    // the non-numeric fields in which the row differs from the previous row
	wide       int64      // wide is the number of rows up to this one. Rows that hold only a single non-numeric remark are not counted.
	ratio      float64    // this row's number divided by the previous number in the column
	open       [3]float64 // for each level above subtotals, the value that a total in the next row would have
	length     int        // number of sums in the chain up to and including this row
	// recurring is the number of sums in the chain so far that have no empty field and share a label with the previous
	// sum.
	recurring int
	score     float64
}

// track searches one column for chains, which are sequences of subtotals and totals. It follows several candidate
// chains at once.
type track struct {
	prefix
	best                *link
	recent              [3]*link // the latest links, newest first; several are kept so that a chance match does not end the true chain
	first, second, last float64
	firstRow            int64
	firstRecurs         bool // The column's first number occurs again later, so a match with its digits is no surprise.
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

// matches is a quick check of whether v could be a sum in one of the chains. If it returns false, extend need not be
// called.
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

// extend appends a row whose value is v to the chain of subtotals in which it scores highest. It returns false if v
// does not continue any chain.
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
	t.recent = [...]*link{next, t.recent[0], t.recent[1]}
	if next.score >= t.best.score && next.score > 0 {
		t.best = next
	}
	return true
}

// follow tests whether v is a sum that continues the chain of subtotals whose last link is given as the first argument.
// If so, it returns l filled in as the next link.
func (t *track) follow(parent *link, v float64, l link) (_ link, ok bool) {
	terms := prefix{t.sum - parent.sum, t.size - parent.size, t.count - parent.count}
	l.prefix, l.parent, l.length, l.recurring, l.open = t.with(v), parent, parent.length+1, parent.recurring, parent.open
	if terms.count > 0 {
		// Require that the sum matches better with its last term than without it. Otherwise the match may be due only
		// to the tolerance.
		ok = near(v, terms.sum) && math.Abs(v-terms.sum) < math.Abs(v-terms.sum+t.last)
		for level := range l.open {
			l.open[level] += terms.sum
		}
	}
	for level := 0; terms.count == 0 && level < len(l.open); level++ {
		if sum := l.open[level]; near(v, sum) {
			ok, terms = true, (prefix{sum, math.Abs(sum), 2})
			// A total that equals the previous number covers only one subtotal.
			if near(v, t.last) {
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
	l.score, l.ratio = parent.score+gain, v/t.last
	if terms.count == 1 {
		// This sum just repeats the previous number, so its ratio would be 1 in every column. Keep the parent's ratio
		// instead.
		l.ratio = parent.ratio
	}
	return l, true
}

// scoreOfFirst returns the score of the hypothesis that the column's first number is the sum of all the others.
func (t *track) scoreOfFirst(lacks bool) float64 {
	terms := prefix{t.sum - t.first, t.size - math.Abs(t.first), t.count - 1}
	if t.count < 2 || t.firstRecurs || !near(t.first, terms.sum) {
		return 0
	}
	return score(t.first, t.second, terms, lacks)
}

// score returns the evidence, in bits, that v is really the sum of the given terms and not a coincidence. The second
// argument is the term in the row next to v. The last argument is true if v's row has an empty field in a column that
// most rows fill.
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
	// Ignore the error: the string was just formatted from a number.
	digits, _ := strconv.ParseFloat(strings.Replace(mantissa, ".", "", 1), 64)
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

// quantity returns the numerator of ratio if ratio is a simple fraction, and infinity otherwise. This caps the surprise
// of a match, because the digits of three times a price are no more surprising than the number 3.
func quantity(ratio float64) float64 {
	for denominator := 1.0; denominator <= maxNeighborQuantity; denominator++ {
		q := float64(ratio * denominator)
		if whole := math.Round(q); whole <= maxQuantity && math.Abs(q-whole) <= float64(priceTolerance*q) {
			return whole
		}
	}
	return math.Inf(1)
}

// log2 returns the base-2 logarithm rounded down to an integer, which makes the result identical on every machine.
func log2(v float64) float64 { return math.Logb(v) }
