package cell

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// stamp holds the components of a parsed date and time of day.
type stamp struct {
	year, month, day int
	clock            float64 // clock is the number of seconds since midnight, minus the time zone's offset.
	zone             Zone
	doubt            bool // doubt is true if the day and the month could be the other way around.
	short            bool // short is true if the year was written with two digits.
	local            bool // local is true if month names in any language are accepted.
}

// piece is one token of a date: a run of digits or a run of letters. It includes the separator that precedes the token,
// which is 0 if there is none.
type piece struct {
	text      string
	separator byte
}

// number returns the token's numeric value, or -1 unless it consists of at most 4 digits.
func (p piece) number() int {
	n, err := strconv.ParseUint(p.text, 10, 16)
	if err != nil || len(p.text) > 4 {
		return -1
	}
	return int(n)
}

// parseStamp parses a date, with or without a time of day. It accepts:
//
//   - dates that begin with the year, such as 2024-01-31 and 2024年1月31日;
//   - other dates, such as 31.1.2024, 1/31/24 and "Wednesday, January 31st, 2024";
//   - weeks, months and quarters, such as 2024-W05, 2024-01, 01/2024 and 2024-Q1.
//
// Names must be English or German. If local is set, other languages are accepted too, as in 01-janv.-24 and "2 de enero
// de 2024".
func parseStamp(field string, local bool) (s stamp, err error) {
	var space [16]piece
	s.local = local
	if local {
		field = strings.ReplaceAll(Visible(field), ".-", "-")
	}
	pieces, ok := cut(field, space[:0])
	if local {
		pieces = withoutLocalFillers(pieces)
	}
	pieces = withoutFillers(pieces)
	if !ok || len(pieces) == 0 {
		return s, ErrNotTime
	}
	date := 0 // Count the tokens that belong to the date. The time of day begins with the token before the first colon.
	for date < len(pieces) && (date+1 == len(pieces) || pieces[date+1].separator != ':') {
		date++
	}
	clock := pieces[date:]
	// A W after the year marks an ISO 8601 week, as in 2024-W05.
	if date > 2 && pieces[1].text == "W" {
		if !s.readWeek(pieces[:date]) || len(clock) > 0 && !s.readClock(clock) {
			return s, ErrNotTime
		}
		return s, nil
	}
	// In a value such as "2024 1 31 13", which was joined from several columns, the fourth number is the hour.
	if len(clock) == 0 && date == 4 {
		date, clock = 3, pieces[3:]
	}
	if date == 0 {
		return s, ErrNoDate
	}
	// Drop the T that separates the date from the time in ISO 8601.
	if pieces[date-1].text == "T" {
		date--
	}
	if !s.readDate(pieces[:date]) || len(clock) > 0 && !s.readClock(clock) {
		return s, ErrNotTime
	}
	return s, nil
}

// cut splits a field into runs of digits and runs of letters, and appends them to pieces. It fails if the field has an
// unexpected character, or if the tokens exceed the slice's capacity.
func cut(field string, pieces []piece) ([]piece, bool) {
	var separator byte
	for field != "" {
		r, _ := utf8.DecodeRuneInString(field)
		same := unicode15.IsLetter
		if '0' <= r && r <= '9' {
			same = func(r rune) bool { return '0' <= r && r <= '9' }
		}
		n := len(field) - len(strings.TrimLeftFunc(field, same))
		switch {
		case n == 0 && !strings.ContainsRune(" -/.:,+()", r):
			return nil, false
		case n == 0:
			if separator == 0 || separator == ' ' || r == '+' {
				separator = field[0]
			}
			field = field[1:]
			continue
		case len(pieces) == cap(pieces):
			return nil, false
		}
		pieces = append(pieces, piece{field[:n], separator})
		field, separator = field[n:], 0
	}
	return pieces, len(pieces) > 0
}

// withoutFillers removes the words that add nothing to a date: weekdays, the endings of ordinals,
// and the units of Chinese, Japanese and Korean dates.
func withoutFillers(pieces []piece) []piece {
	kept := pieces[:0]
	for i, p := range pieces {
		if p.text[0] <= '9' {
			kept = append(kept, p)
			continue
		}
		word := unicode15.ToLower(p.text)
		switch {
		case isOneOf(word, "時 时 点 시 分 분") && i > 0:
			if i+1 < len(pieces) {
				pieces[i+1].separator = ':'
			}
		case isOneOf(word, "年 月 日 号 秒 년 월 일 초 火 水 木 金 土 at of") && i > 0:
		case isOneOf(word, "st nd rd th") && i > 0 && p.separator == 0:
		case !isWeekday(word):
			kept = append(kept, p)
		}
	}
	return kept
}

func isOneOf(word, list string) bool {
	for w := range strings.FieldsSeq(list) {
		if w == word {
			return true
		}
	}
	return false
}

// isWeekday reports whether a lowercase word is the name of a weekday. It accepts English and German names and their
// abbreviations. It also accepts Chinese, Japanese and Korean names, which may be attached to the preceding character
// for "day".
func isWeekday(word string) bool {
	const names = " monday tuesday wednesday thursday friday saturday sunday montag dienstag mittwoch donnerstag freitag samstag sonntag"
	n := utf8.RuneCountInString(word)
	return n >= 3 && strings.Contains(names, " "+word) ||
		n <= 4 && (strings.Contains(word, "星期") || strings.HasSuffix(word, "曜日") || strings.HasSuffix(word, "요일"))
}

// readWeek parses an ISO 8601 week date such as 2024-W05-3. A week without a day, such as 2024-W05, means that week's
// Monday.
func (s *stamp) readWeek(pieces []piece) bool {
	year, week, day := pieces[0].number(), pieces[2].number(), 1
	if len(pieces) > 3 {
		day = pieces[3].number()
	}
	if len(pieces) > 4 || len(pieces[0].text) != 4 || day < 1 || day > 7 {
		return false
	}
	fourth := time.Date(year, time.January, 4, 0, 0, 0, 0, time.UTC) // January 4 is always in week 1.
	at := fourth.AddDate(0, 0, 7*(week-1)+day-1-(int(fourth.Weekday())+6)%7)
	s.year, s.month, s.day = at.Year(), int(at.Month()), at.Day()
	y, w := at.ISOWeek()
	return y == year && w == week
}

// readDate parses the tokens that precede the time of day, and reports whether they form a date.
func (s *stamp) readDate(pieces []piece) bool {
	var numbers [3]int
	n, year, month := 0, -1, 0
	// Collect the numbers, and look for a month name and a four-digit year.
	for i, p := range pieces {
		value := p.number()
		switch {
		// A single letter before the last number marks a quarter or a month, as in 2024-Q1.
		case value < 0 && month == 0 && i > 0 && len(p.text) == 1 && i == len(pieces)-2:
			return s.readPart(pieces[:i], p.text, pieces[i+1])
		// The quarter comes before the year, as in "Q1 2024".
		case s.local && len(pieces) == 3 && i == 0 && unicode15.EqualFold(p.text, "Q"):
			return s.readPart(pieces[2:], p.text, pieces[1])
		case value < 0 && month == 0:
			month = monthOf(p.text)
			if month == 0 && s.local {
				month = localMonthOf(p.text)
			}
			if month == 0 {
				return false
			}
			continue
		case value < 0 || n == len(numbers) || len(p.text) == 3:
			return false
		case len(p.text) == 4:
			year = n
		}
		numbers[n] = value
		n++
	}
	if n == 0 {
		return false
	}
	last := pieces[len(pieces)-1]
	// Without a four-digit year, the last number may be a year from 1950 to 2049, as in 31.1.24, 31-Jan-24 or Jan-24.
	if year < 0 && (n == 3 && last.separator != '-' || n == 2 && month > 0 || n == 1 && month > 0 && last.separator == '-') {
		year, s.short = n-1, true
		numbers[year] += 1900
		if numbers[year] < 1950 {
			numbers[year] += 100
		}
	}
	// The year must be the first or the last number.
	if year < 0 || year != 0 && year != n-1 {
		return false
	}
	s.year, s.month, s.day = numbers[year], month, 1
	others := numbers[:n-1]
	if year == 0 {
		others = numbers[1:n]
	}
	// Assign the remaining numbers to the month and the day.
	switch {
	case month > 0 && len(others) == 1:
		s.day = others[0]
	case month > 0:
		return len(others) == 0
	case len(others) == 1:
		s.month = others[0]
	case len(others) == 2 && year == 0:
		s.month, s.day = others[0], others[1]
	case len(others) == 2:
		// Dates with points, such as 01.02.2024, always begin with the day. With other separators the order is
		// ambiguous.
		s.day, s.month, s.doubt = others[0], others[1], pieces[1].separator != '.'
	}
	return s.month > 0
}

// readPart parses a quarter or a month that is marked by a letter, as in 2024-Q1 and 2024M01.
func (s *stamp) readPart(year []piece, letter string, number piece) bool {
	n := number.number()
	if len(year) != 1 || len(year[0].text) != 4 || n < 1 {
		return false
	}
	s.year, s.month, s.day = year[0].number(), n, 1
	if unicode15.EqualFold(letter, "Q") {
		s.month = 3*n - 2
	} else if !unicode15.EqualFold(letter, "M") {
		return false
	}
	return s.year >= 0
}

// months are the names of the months in English and German.
var months = [12]string{"january januar jänner", "february februar feber", "march märz mrz", "april", "may mai", "june juni",
	"july juli", "august", "september", "october oktober", "november", "december dezember"}

// monthOf returns the number of the month with this English or German name or abbreviation, or 0 if there is none.
func monthOf(word string) int {
	word = unicode15.ToLower(word)
	if utf8.RuneCountInString(word) < 3 {
		return 0
	}
	for i, names := range months {
		if strings.HasPrefix(names, word) || strings.Contains(names, " "+word) {
			return i + 1
		}
	}
	return 0
}

// readClock parses a time of day such as 13, 13:45, 13:45:30.5 or 1:45 PM, with an optional time zone.
func (s *stamp) readClock(pieces []piece) bool {
	unit, hours, zone := 3600.0, 0, 0.0
	for i, p := range pieces {
		v := p.number()
		word := unicode15.ToUpper(p.text)
		switch {
		case i == 0:
			hours = v
			if v < 0 || v > 24 {
				return false
			}
			s.clock = float64(v) * unit
		// These are the minutes of a time zone offset such as +05:30.
		case zone != 0 && len(p.text) == 2 && v < 60 && p.separator == ':':
			s.zone.Offset -= int32(zone) * int32(v) * 60
		case p.separator == ':' && v >= 0 && v <= 60 && unit > 1:
			unit /= 60
			s.clock += float64(float64(v) * unit)
		case (p.separator == '.' || p.separator == ',') && unit == 1:
			fraction, err := strconv.ParseFloat("0."+p.text, 64)
			if err != nil {
				return false
			}
			s.clock += fraction
			unit = 0
		case (p.separator == '+' || p.separator == '-') && v >= 0 && zone == 0 && (len(p.text) == 2 || len(p.text) == 4):
			zone = -1
			if p.separator == '-' {
				zone = 1
			}
			if len(p.text) == 2 {
				v *= 100
			}
			s.zone = Zone{Offset: -int32(zone) * int32(v/100*3600+v%100*60), Given: true}
		case word == "PM" && hours < 12:
			s.clock += 12 * 3600
		case word == "AM" && hours == 12:
			s.clock -= 12 * 3600
		case word == "Z" || word == "UTC" || word == "GMT":
			s.zone.Given = true
		case word != "AM" && word != "PM":
			return false
		}
	}
	s.clock -= float64(s.zone.Offset)
	return true
}

// seconds returns the Unix time of the stamp, using the given month and day in place of its own. ok is false if that
// date does not exist.
func (s *stamp) seconds(month, day int) (seconds float64, ok bool) {
	if month < 1 || month > 12 || day < 1 || day > 31 {
		return 0, false
	}
	at := time.Date(s.year, time.Month(month), day, 0, 0, 0, 0, time.UTC)
	return float64(at.Unix()) + s.clock, at.Day() == day
}
