package tokenizer

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

// Package regexp backtracks like Oniguruma. Only the lookahead at the end needs spaces.
func TestScannersFollowTheirRegex(t *testing.T) {
	t.Run("tekken", func(t *testing.T) { checkScanner(t, tekkenRegex, tekkenWord) })
	t.Run("o200k", func(t *testing.T) { checkScanner(t, o200kRegex, o200kWord) })
	t.Run("qwen3.5", func(t *testing.T) { checkScanner(t, qwen35Regex, qwen35Word) })
}

func checkScanner(t *testing.T, regex string, word func(string) int) {
	re := regexp.MustCompile(`^(?:` + strings.TrimSuffix(regex, `|\s+(?!\S)|\s+`) + `)`)
	runes, random := []rune("sTǅʰ中\u0301\u093f1²/.' \t\r\n"), rand.New(rand.NewPCG(1, 1))
	for range 20000 {
		s := ""
		for range 1 + random.IntN(6) {
			s += string(runes[random.IntN(len(runes))])
		}
		want := len(re.FindString(s))
		if want == 0 {
			want = spaces(s)
		}
		if got := word(s); got != want {
			t.Fatalf("%q: the first word has %d bytes, want %d", s, got, want)
		}
	}
}
