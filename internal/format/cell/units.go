package cell

import (
	"cmp"
	"slices"
	"strings"
)

const (
	// unitSample is the number of values that tell the unit of a column.
	unitSample = 1000
	// maxUnits bounds the units that are counted.
	maxUnits = 64
)

// Units finds the unit of a column: the one that most of its numbers have. All units of time count as one,
// and make the column one of seconds if they differ. Call See until Done, or until the column ends.
type Units struct {
	values, bare int
	pandas       int // durations that Numbers reads without a unit
	counts       []unitCount
	pairs        bool // some times are like 18:53
	minutes      bool // some of those are not times of day
}

type unitCount struct {
	key, name string
	n         int
	local     bool // its first value takes rules.Version.LocalSpellings
	marked    bool // some value is not like SR 10023
}

// See takes a field that is not missing.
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
	u.minutes = u.minutes || q.unit == MinutesSeconds || q.pair && q.seconds >= 30*3600 // timetables and broadcasters count beyond 24:00
	key := unitKey(q.unit)
	if i := slices.IndexFunc(u.counts, func(c unitCount) bool { return c.key == key }); i >= 0 {
		u.counts[i].n++
		u.counts[i].marked = u.counts[i].marked || !q.code
	} else if len(u.counts) < maxUnits {
		u.counts = append(u.counts, unitCount{strings.Clone(key), strings.Clone(q.unit), 1, q.local, !q.code})
	}
}

// Done reports whether further values would tell nothing. Any may show that 18:53 has minutes and seconds.
func (u *Units) Done() bool { return u.values >= unitSample && (!u.pairs || u.minutes) }

// merged returns the units, the most frequent first, with one for all times.
func (u *Units) merged() []unitCount {
	var others []unitCount
	var time, m unitCount
	join := func(c unitCount) {
		switch time.n += c.n; {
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
	if 20*time.n <= m.n { // meters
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

// MayBeCodes reports whether all values with the unit of the column are capitals and then only digits, such as
// SR 10023. Without decimals or grouping, nothing shows that the letters are a currency. In a column that is
// named like an id, nothing does.
func (u *Units) MayBeCodes(named bool) bool {
	unit := u.Unit()
	return unit != "" && slices.ContainsFunc(u.counts, func(c unitCount) bool { return c.name == unit && (!c.marked || named && c.local) })
}

// Names returns the units of a column in which nearly all values are numbers, the most frequent first,
// and then "" if some have none. For other columns it returns nil.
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
