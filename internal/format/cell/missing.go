package cell

import (
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// DefaultMissing returns the strings that mark a missing value in any column, unless the job has its own list.
func DefaultMissing() []string { return []string{"", "NA", "NaN", "nan", "null"} }

// MissingNumber reports whether a field is a common placeholder for a missing number, such as "n/a" or "?". It applies
// only to numeric columns, because in a text column the field may be a real value.
func MissingNumber(field string) bool {
	// No placeholder has a digit as its second character, so numbers such as -5 can be rejected quickly.
	if len(field) > 1 && field[1]-'0' <= 9 {
		return false
	}
	switch unicode15.ToLower(field) {
	case "", "?", "-", "--", "n/a", "#n/a", "na", "<na>", "nan", "null", "none", "nil", "missing", "unknown":
		return true
	}
	return false
}

// IsZeroDash reports whether an untrimmed field is the space-padded dash that a spreadsheet's Accounting format writes
// for 0.
func IsZeroDash(field string) bool {
	return strings.HasPrefix(field, " - ") && strings.TrimSpace(field) == "-"
}

// NullOfSQL is the text that MySQL and PostgreSQL exports write for NULL.
const NullOfSQL = `\N`
