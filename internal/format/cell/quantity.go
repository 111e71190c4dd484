package cell

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// These are the units of columns with clock values such as 18:53, which are read as seconds. The unit determines
// whether the two numbers are hours and minutes, or minutes and seconds.
const (
	HoursMinutes   = "h:mm"
	MinutesSeconds = "m:ss"
)

// quantity is one of three kinds of values: a time of day, a duration, or a number with a unit such as kg. Currency
// signs and percent do not count as such units.
type quantity struct {
	// number is the numeric part, such as "407" in 407 kg. It is empty for a time with several parts, such as 18:53.
	number string
	// unit is the unit as written. It is HoursMinutes or MinutesSeconds for a clock value, and "s" for other times with
	// several parts.
	unit    string
	seconds float64 // seconds is the value of a time with several parts, such as 18:53 or 1h 20m.
	// pair is true for a time such as 18:53, which could be hours and minutes or minutes and seconds. The field named
	// seconds then assumes hours and minutes.
	pair bool
	// local is true for a regional spelling such as Rp 12.000. Such a spelling is accepted only if the job's version of
	// the parsing rules enables LocalSpellings.
	local bool
	code  bool // code is true for a value such as SR 10023, which could be either money or an ID.
}

// IsQuantity reports whether a field is a number with a unit such as kg, a time of day, or a duration.
func IsQuantity(field string) bool {
	_, ok := quantityOf(field)
	return ok
}

// IsMeasure reports whether a column's unit is a word or an abbreviation, such as kg, °C or the currency Rp. It is
// false for currency signs, common currency codes such as EUR, and percent.
func IsMeasure(unit string) bool {
	first, _ := utf8.DecodeRuneInString(unit)
	return (unicode15.IsLetter(first) || first == '°') && !slices.Contains(codes, unit) && !strings.ContainsFunc(unit, isCurrencySign)
}

// UnitName returns a column's unit as it should appear in a message.
func UnitName(unit string) string {
	if unit == HoursMinutes || unit == MinutesSeconds {
		return "seconds (" + unit + ")"
	}
	return unit
}

func quantityOf(field string) (quantity, bool) {
	if q, ok := measureOf(field); ok {
		return q, true
	}
	return moneyOf(field)
}

// measureOf parses a time of day, a duration, or a number that is followed by any unit.
func measureOf(field string) (q quantity, ok bool) {
	if field == "" || len(field) > 64 || field[0]-'0' > 9 && strings.IndexByte("+-.P", field[0]) < 0 && !strings.HasPrefix(field, "−") {
		return q, false
	}
	end := strings.IndexFunc(field, func(r rune) bool { return unicode15.IsLetter(r) || r == '°' || r == ':' })
	if end < 0 {
		return q, false
	}
	if q, ok = clock(field); ok {
		return q, true
	}
	if seconds, ok := longDuration(field); ok {
		return quantity{unit: "s", seconds: seconds}, true
	}
	q = quantity{number: strings.TrimSpace(field[:end]), unit: strings.Join(strings.Fields(field[end:]), " ")}
	if !unitPattern().MatchString(q.unit) || !IsMeasure(q.unit) || isOneOf(unicode15.ToLower(q.unit), "st nd rd th º ª") {
		return q, false
	}
	m, err := meaningsOf(q.number)
	q.local = m.local
	return q, err == nil && m.unit == "" && !strings.HasSuffix(q.number, "-")
}

// unitPattern matches kg, °C, km/h, m², m3 and sq. ft.
var unitPattern = unicode15.CompileOnce(`^(?:° ?)?\pL{1,12}\.?(?:[ /]\pL{1,12}\.?)?[²³]?$|^°$|^[ckd]?m[23]$`)

// The method in converts the quantity to the given unit. It returns two possible values: one for a decimal point and
// one for a decimal comma. Only units of time are converted. Any other mismatch of units gives ErrUnit.
func (q quantity) in(unit string) (m meanings, err error) {
	m = meanings{point: q.seconds, comma: q.seconds, form: sawLarge}
	from, to := 1.0, secondsOf(unit)
	switch {
	case q.number != "":
		m, err = meaningsOf(q.number)
		from = secondsOf(q.unit)
		if unitKey(q.unit) == unitKey(unit) {
			return m, err
		}
	case q.pair && unit == MinutesSeconds:
		m.point, m.comma = m.point/60, m.comma/60
	}
	if from == 0 || to == 0 || unit == "m" { // A column whose unit is just "m" holds meters, and not minutes.
		return m, ErrUnit
	}
	m.point, m.comma = float64(m.point*from)/to, float64(m.comma*from)/to
	return m, err
}

// unitKey normalizes a unit for comparison. For example, KG and kgs both become kg. Case is kept where it matters, so
// mW differs from MW, and Mb from MB.
func unitKey(unit string) string {
	key := strings.ReplaceAll(strings.ReplaceAll(unit, ".", ""), " ", "")
	if len(key) > 2 || !strings.ContainsAny(key, "mMB") || unicode15.EqualFold(key, "km") || unicode15.EqualFold(key, "cm") {
		key = unicode15.ToLower(key)
	}
	if len(key) > 2 && !strings.HasSuffix(key, "/s") {
		key = strings.TrimSuffix(key, "s")
	}
	return key
}

// secondsOf returns the length of a unit of time in seconds, or 0 for any other unit. Months and years have their
// average length in the Julian calendar.
func secondsOf(unit string) float64 {
	if len(unit) == 1 && unit[0] < 'a' { // A single capital letter, as in 3D or 60W, is not a unit of time.
		return 0
	}
	switch unitKey(unit) {
	case "ms", "msec", "millisecond":
		return 0.001
	case "s", "sec", "second", "sek", HoursMinutes, "m:s":
		return 1
	case "m", "min", "minute":
		return 60
	case "h", "hr", "hour", "std":
		return 3600
	case "d", "day":
		return 86400
	case "w", "wk", "week":
		return 7 * 86400
	case "mo", "month":
		return 365.25 * 86400 / 12
	case "y", "yr", "year":
		return 365.25 * 86400
	}
	return 0
}

// clockPattern matches 18:53, 0:16:35.5, 6:53 PM and 6pm.
var clockPattern = unicode15.CompileOnce(`^(-?)(\d{1,5})(?::([0-5]\d)(?::([0-5]\d))?(?:[.,](\d{1,9}))?)?\pZ?(?i:([ap])\.?m\.?|(uhr))?$`)

// clock parses a time of day, or a duration in the same notation.
func clock(field string) (q quantity, ok bool) {
	m := clockPattern().FindStringSubmatch(field)
	if m == nil || m[3]+m[6] == "" {
		return q, false
	}
	var parts [3]int
	for i := range parts {
		parts[i], _ = strconv.Atoi(m[2+i]) // Ignore the error: a part that is absent counts as 0.
	}
	q.unit = HoursMinutes
	switch half := unicode15.ToLower(m[6]); {
	case half != "" && (parts[0] > 12 || m[1] != ""):
		return q, false
	case half == "a":
		parts[0] %= 12
	case half == "p":
		parts[0] = parts[0]%12 + 12
	case m[4] == "" && m[5] != "": // Two parts with a fraction, as in 1:23.456, are minutes and seconds.
		parts, q.unit = [3]int{0, parts[0], parts[1]}, MinutesSeconds
	default:
		q.pair = m[4]+m[7] == ""
	}
	// Ignore the error: the string was built from digits, so it always parses.
	q.seconds, _ = strconv.ParseFloat(m[1]+strconv.Itoa(3600*parts[0]+60*parts[1]+parts[2])+"."+m[5], 64)
	return q, true
}

// These patterns match durations with several parts. isoDuration matches a whole ISO 8601 duration such as PT1H20M, and
// durationPart matches one part of a duration such as "1h 20m".
var (
	isoDuration  = regexp.MustCompile(`^P(?:(\d+)Y)?(?:(\d+)M)?(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$`)
	durationPart = unicode15.CompileOnce(`^(\d+(?:\.\d+)?)\pZ?([A-Za-z]*)\.?,?\pZ?(?:and )?`)
)

// longDuration parses a duration into seconds. It accepts the formats of pandas and ISO 8601. It also accepts several
// parts in descending order, such as "1h 20m", "1h20" or "2 hours and 5 minutes". Directly after years, "m" means
// months.
func longDuration(field string) (seconds float64, ok bool) {
	if seconds, ok := duration(field); ok {
		return seconds, true
	}
	add := func(number string, size float64) {
		v, _ := strconv.ParseFloat(number, 64) // Ignore the error: a part that is absent counts as 0.
		seconds += float64(v * size)
	}
	if m := isoDuration.FindStringSubmatch(field); m != nil {
		for i, unit := range [...]string{"y", "mo", "w", "d", "h", "m", "s"} {
			add(m[i+1], secondsOf(unit))
		}
		return seconds, len(field) > 2 && !strings.HasSuffix(field, "T")
	}
	parts, before := 0, 0.0
	for ; field != ""; parts++ {
		m := durationPart().FindStringSubmatch(field)
		if m == nil {
			return 0, false
		}
		size := secondsOf(m[2])
		// A bare number after the hours, as in 1h20, counts minutes.
		if before == 3600 && len(field) == 2 && m[2] == "" && field < "60" {
			size = 60
		} else if before == secondsOf("y") && m[2] == "m" {
			size = secondsOf("mo")
		}
		// Each part must have a smaller unit than the part before it.
		if size == 0 || parts > 0 && size >= before {
			return 0, false
		}
		add(m[1], size)
		field, before = field[len(m[0]):], size
	}
	return seconds, parts > 1
}
