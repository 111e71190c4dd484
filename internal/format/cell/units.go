package cell

import (
	"cmp"
	"slices"
	"strings"
)

const (
	// unitSample is the number of values that are examined to detect a column's unit.
	unitSample = 1000
	// maxUnits is the maximum number of distinct units that are counted in a column.
	maxUnits = 64
)

// Units detects the unit of a column, which is the unit that most of its numbers have. All units of time count as one
// unit, and a column that mixes them is converted to seconds. Call See for each field until Done reports true or the
// column ends.
type Units struct {
	values, bare int
	pandas       int // pandas counts the pandas timedeltas, which Numbers can parse without a unit being set.
	counts       []unitCount
	pairs        bool // pairs is true if some times have two parts, such as 18:53.
	minutes      bool // minutes is true if some two-part times cannot be times of day, so they must be minutes and seconds.
}

type unitCount struct {
	key, name string
	n         int
	local     bool // local is true if the first value with this unit has a regional spelling, such as Rp 12.000.
	marked    bool // marked is true if some value with this unit does not look like an ID such as SR 10023.
}

// See examines one field of the column. The caller must skip missing values.
func (u *Units) See(field string) {
	u.values++
	q, ok := quantityOf(field)
	if !ok {
		if _, err := meaningsOf(field); err == nil {
			u.bare++
		}
		return
	}
	if _, ok := duration(field); ok {
		u.pandas++
	}
	u.pairs = u.pairs || q.pair
	// Read two-part times as minutes and seconds if the first part reaches 30. The limit is not 24, because timetables
	// and broadcasters count hours beyond 24:00.
	u.minutes = u.minutes || q.unit == MinutesSeconds || q.pair && q.seconds >= 30*3600
	key := unitKey(q.unit)
	if i := slices.IndexFunc(u.counts, func(c unitCount) bool { return c.key == key }); i >= 0 {
		u.counts[i].n++
		u.counts[i].marked = u.counts[i].marked || !q.code
	} else if len(u.counts) < maxUnits {
		u.counts = append(u.counts, unitCount{strings.Clone(key), strings.Clone(q.unit), 1, q.local, !q.code})
	}
}

// Done reports whether enough values have been seen to detect the unit. It stays false while times such as 18:53 are
// ambiguous, because any later value could show that they are minutes and seconds.
func (u *Units) Done() bool { return u.values >= unitSample && (!u.pairs || u.minutes) }

// merged returns the counts of the units in descending order, with all units of time merged into one entry.
func (u *Units) merged() []unitCount {
	var others []unitCount
	var time, m unitCount
	join := func(c unitCount) {
		time.n += c.n
		switch {
		case time.name == HoursMinutes || strings.Contains(c.name, ":"):
			time.name = HoursMinutes
		case time.name == "":
			time.name = c.name
		case secondsOf(time.name) != secondsOf(c.name):
			time.name = "s"
		}
	}
	for _, c := range u.counts {
		switch {
		case c.name == "m":
			m = c
		case secondsOf(c.name) > 0:
			join(c)
		default:
			others = append(others, c)
		}
	}
	if 20*time.n <= m.n { // "m" means meters, unless other units of time are common enough to suggest minutes.
		others = append(others, m)
	} else if m.n > 0 {
		join(m)
	}
	if u.minutes {
		time.name = MinutesSeconds
	}
	all := slices.DeleteFunc(append(others, time), func(c unitCount) bool { return c.n == 0 })
	slices.SortStableFunc(all, func(a, b unitCount) int { return cmp.Compare(b.n, a.n) })
	return all
}

// Unit returns the unit of the column, or "" if most of its numbers have none.
func (u *Units) Unit() string {
	if all := u.merged(); len(all) > 0 && all[0].n > u.bare && (all[0].name != "s" || all[0].n > u.pandas) {
		return all[0].name
	}
	return ""
}

// MayBeCodes reports whether the column's apparent currency could be the prefix of an ID, as in SR 10023. That is the
// case if all values with the unit consist of capitals and then only digits. A decimal or thousands separator normally
// shows that the values are money. Pass true if the column's name suggests an ID, in which case separators are no
// evidence of money.
func (u *Units) MayBeCodes(named bool) bool {
	unit := u.Unit()
	return unit != "" && slices.ContainsFunc(u.counts, func(c unitCount) bool { return c.name == unit && (!c.marked || named && c.local) })
}

// Names returns the units that occur in the column, the most frequent first. It appends "" if some numbers have no
// unit. It returns nil if fewer than 90 % of the values are numbers.
func (u *Units) Names() (names []string) {
	numbers := u.bare
	for _, c := range u.merged() {
		names, numbers = append(names, c.name), numbers+c.n
	}
	if 10*numbers < 9*u.values {
		return nil
	}
	if u.bare > 0 {
		names = append(names, "")
	}
	return names
}
