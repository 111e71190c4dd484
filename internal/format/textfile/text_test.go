package textfile

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/unicode"
)

// read returns a whole text and its encoding.
func read(t *testing.T, file, name string) (text, found string) {
	t.Helper()
	open := func() (*bufio.Reader, error) { return bufio.NewReaderSize(strings.NewReader(file), 32), nil }
	r, err := NewText(open, name)
	if err != nil {
		t.Fatal(err)
	}
	all, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(all), r.Encoding()
}

// encoded returns a text as a program of another time or place would save it.
func encoded(t *testing.T, e encoding.Encoding, text string) string {
	t.Helper()
	s, err := e.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestEncodings(t *testing.T) {
	const german = "Stadt;Größe;Preis\nKöln;groß;5 €\nZürich – Höngg;klein;9 €\n"
	long := strings.Repeat("nothing but ASCII, ", 20) + german
	little := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	for _, c := range []struct{ name, file, encoding, want, found string }{
		{"empty", "", "", "", UTF8},
		{"UTF-8", german, "", german, UTF8},
		{"UTF-8 late", long, "", long, UTF8},
		{"byte-order mark", "\ufeff" + german, "", german, UTF8},
		{"UTF-16", encoded(t, little, german), "", german, UTF16},
		{"UTF-16, big end first", encoded(t, unicode.UTF16(unicode.BigEndian, unicode.UseBOM), german), "", german, UTF16},
		{"UTF-16 without a mark", encoded(t, unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), german), "", german, UTF16},
		{"big end first, without a mark", encoded(t, unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), german), "", german, UTF16},
		{"windows-1252", encoded(t, charmap.Windows1252, german), "", german, Windows1252},
		{"windows-1252 late", encoded(t, charmap.Windows1252, long), "", long, Windows1252},
		{"Portuguese", encoded(t, charmap.ISO8859_1, "ações põe NÃO"), "", "ações põe NÃO", Windows1252},
		{"French", encoded(t, charmap.Windows1252, "L’été à la plage, “où” l’œil… créée"), "", "L’été à la plage, “où” l’œil… créée", Windows1252},
		{"a stray byte", "Köln, Zürich, K\xf6ln", "", "Köln, Zürich, K\xf6ln", UTF8},
		{"a stray byte first", "K\xf6ln, Zürich, Köln", "", "K\xf6ln, Zürich, Köln", UTF8},
		{"named", encoded(t, japanese.ShiftJIS, "日本語"), "shift_jis", "日本語", "shift_jis"},
		{"named Latin-1", "caf\xe9", "latin1", "café", "latin1"},
		{"named UTF-8", "caf\xe9", "utf-8", "caf\xe9", UTF8},
		{"a mark overrules the name", "\ufeffcafé", "latin1", "café", UTF8},
	} {
		text, found := read(t, c.file, c.encoding)
		if text != c.want || found != c.found {
			t.Errorf("%s: %q in %q, want %q in %q", c.name, text, found, c.want, c.found)
		}
	}
}

// Texts in other encodings are not taken for Western ones.
func TestNotWestern(t *testing.T) {
	for name, c := range map[string]struct {
		encoding encoding.Encoding
		text     string
	}{
		"Polish":       {charmap.Windows1250, "Zażółć gęślą jaźń, duże mieszkanie w Łodzi"},
		"Czech":        {charmap.Windows1250, "Příliš žluťoučký kůň, malý byt v Brně"},
		"Hungarian":    {charmap.Windows1250, "Az erdő mellett, egy nagy szőlő és egy kicsi ház"},
		"Russian":      {charmap.Windows1251, "большая квартира, Москва"},
		"Greek":        {charmap.Windows1253, "μεγάλο διαμέρισμα"},
		"Turkish":      {charmap.Windows1254, "güzel ışık, doğu tarafı"},
		"Japanese":     {japanese.ShiftJIS, "大きな部屋"},
		"German, DOS":  {charmap.CodePage850, "eine große Wohnung in Köln"},
		"German, Mac":  {charmap.Macintosh, "eine schöne Wohnung in Köln"},
		"Spanish, DOS": {charmap.CodePage437, "una habitación pequeña"},
	} {
		file := "text\n" + encoded(t, c.encoding, c.text)
		if text, found := read(t, file, ""); found != "" || text != file {
			t.Errorf("%s: read as %q: %s", name, found, text)
		}
	}
}

func TestTextFails(t *testing.T) {
	if err := CheckEncoding("utf8"); err != nil {
		t.Error(err)
	}
	if err := CheckEncoding("utf-9"); err == nil || !strings.Contains(err.Error(), "expected utf-8") {
		t.Errorf("utf-9: %v", err)
	}
	broken := errors.New("broken")
	if _, err := NewText(func() (*bufio.Reader, error) { return nil, broken }, ""); !errors.Is(err, broken) {
		t.Errorf("cannot be opened: %v", err)
	}
	again := 0
	r, err := NewText(func() (*bufio.Reader, error) {
		if again++; again > 1 {
			return nil, broken
		}
		return bufio.NewReader(strings.NewReader("caf\xe9")), nil
	}, "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(r); !errors.Is(err, broken) {
		t.Errorf("cannot be opened again: %v", err)
	}
}
