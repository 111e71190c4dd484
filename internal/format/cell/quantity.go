package cell

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// The units of columns of times such as 18:53, which are read as seconds. They differ in what two numbers mean.
const (
	HoursMinutes   = "h:mm"
	MinutesSeconds = "m:ss"
)

// quantity is a number with a unit other than a currency sign or percent, a time of day, or a duration.
type quantity struct {
	number  string  // of 407 kg; "" for a time of several parts
	unit    string  // as it is written; HoursMinutes for a clock, "s" for other times of several parts
	seconds float64 // of a time of several parts
	pair    bool    // it is like 18:53, and seconds takes that for hours and minutes
	local   bool    // as in meanings
	code    bool    // it is like SR 10023, which may be money or an id
}

// IsQuantity reports whether a field is a number with a unit such as kg, a time of day, or a duration.
func IsQuantity(field string) bool {
	_, ok := quantityOf(field)
	return ok
}

// IsMeasure reports whether the unit of a column is that of quantities, and not a currency sign, one of the codes, or percent.
func IsMeasure(unit string) bool {
	first, _ := utf8.DecodeRuneInString(unit)
	return (unicode15.IsLetter(first) || first == '°') && !slices.Contains(codes, unit) && !strings.ContainsFunc(unit, isCurrencySign)
}

// UnitName says for a message in which unit the numbers of a column are.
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

// measureOf reads a time, or a number with any unit behind it.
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
	if !unitPattern.MatchString(q.unit) || !IsMeasure(q.unit) || isOneOf(unicode15.ToLower(q.unit), "st nd rd th º ª") {
		return q, false
	}
	m, err := meaningsOf(q.number)
	q.local = m.local
	return q, err == nil && m.unit == "" && !strings.HasSuffix(q.number, "-")
}

// unitPattern matches kg, °C, km/h, m², m3 and sq. ft.
var unitPattern = unicode15.MustCompile(`^(?:° ?)?\pL{1,12}\.?(?:[ /]\pL{1,12}\.?)?[²³]?$|^°$|^[ckd]?m[23]$`)

// in returns the meanings of a quantity in the unit of a column. Only times are converted.
func (q quantity) in(unit string) (m meanings, err error) {
	m = meanings{point: q.seconds, comma: q.seconds, form: sawLarge}
	from, to := 1.0, secondsOf(unit)
	switch {
	case q.number != "":
		m, err = meaningsOf(q.number)
		if from = secondsOf(q.unit); unitKey(q.unit) == unitKey(unit) {
			return m, err
		}
	case q.pair && unit == MinutesSeconds:
		m.point, m.comma = m.point/60, m.comma/60
	}
	if from == 0 || to == 0 || unit == "m" { // alone, m is a meter
		return m, ErrUnit
	}
	m.point, m.comma = float64(m.point*from)/to, float64(m.comma*from)/to
	return m, err
}

// unitKey returns what a unit is compared by: KG and kgs are kg, but mW is not MW, and Mb not MB.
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

// secondsOf returns the length of a unit of time, or 0. Months and years are those of the Julian calendar, on average.
func secondsOf(unit string) float64 {
	if len(unit) == 1 && unit[0] < 'a' { // 3D, 60W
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
var clockPattern = unicode15.MustCompile(`^(-?)(\d{1,5})(?::([0-5]\d)(?::([0-5]\d))?(?:[.,](\d{1,9}))?)?\pZ?(?i:([ap])\.?m\.?|(uhr))?$`)

// clock reads a time of day, or a duration that is written like one.
func clock(field string) (q quantity, ok bool) {
	m := clockPattern.FindStringSubmatch(field)
	if m == nil || m[3]+m[6] == "" {
		return q, false
	}
	var parts [3]int
	for i := range parts {
		parts[i], _ = strconv.Atoi(m[2+i]) // 0 if it is absent
	}
	q.unit = HoursMinutes
	switch half := unicode15.ToLower(m[6]); {
	case half != "" && (parts[0] > 12 || m[1] != ""):
		return q, false
	case half == "a":
		parts[0] %= 12
	case half == "p":
		parts[0] = parts[0]%12 + 12
	case m[4] == "" && m[5] != "": // 1:23.456
		parts, q.unit = [3]int{0, parts[0], parts[1]}, MinutesSeconds
	default:
		q.pair = m[4]+m[7] == ""
	}
	q.seconds, _ = strconv.ParseFloat(m[1]+strconv.Itoa(3600*parts[0]+60*parts[1]+parts[2])+"."+m[5], 64) // these are digits
	return q, true
}

// Durations of several parts: those of ISO 8601, such as PT1H20M, and one part of 1h 20m.
var (
	isoDuration  = regexp.MustCompile(`^P(?:(\d+)Y)?(?:(\d+)M)?(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d+)?)S)?)?$`)
	durationPart = unicode15.MustCompile(`^(\d+(?:\.\d+)?)\pZ?([A-Za-z]*)\.?,?\pZ?(?:and )?`)
)

// longDuration returns the seconds of a duration as pandas or ISO 8601 write it, or of one with
// several parts, the largest first: 1h 20m, 1h20, 2 hours and 5 minutes. After years, m is a month.
func longDuration(field string) (seconds float64, ok bool) {
	if seconds, ok := duration(field); ok {
		return seconds, true
	}
	add := func(number string, size float64) {
		v, _ := strconv.ParseFloat(number, 64) // 0 if it is absent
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
		m := durationPart.FindStringSubmatch(field)
		if m == nil {
			return 0, false
		}
		size := secondsOf(m[2])
		if before == 3600 && len(field) == 2 && m[2] == "" && field < "60" {
			size = 60
		} else if before == secondsOf("y") && m[2] == "m" {
			size = secondsOf("mo")
		}
		if size == 0 || parts > 0 && size >= before {
			return 0, false
		}
		add(m[1], size)
		field, before = field[len(m[0]):], size
	}
	return seconds, parts > 1
}
