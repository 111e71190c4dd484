package yamltext

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func TestClean(t *testing.T) {
	const nbsp, em = "\u00a0", "\u2003"
	for name, c := range map[string]struct{ file, want string }{
		"plain":             {"name: x\n# é\n", "name: x\n# é\n"},
		"mark":              {"\ufeffname: x\n", "name: x\n"},
		"windows":           {"a: 1\r\nb: 2\r\n", "a: 1\nb: 2\n"},
		"old mac":           {"a: 1\rb: 2", "a: 1\nb: 2"},
		"indented":          {"a:\n" + nbsp + nbsp + "b: 1" + nbsp + "\n", "a:\n  b: 1 \n"},
		"separated":         {"a:" + nbsp + "{b:" + em + "1," + nbsp + "c: 2}\n-" + nbsp + "relu", "a: {b: 1, c: 2}\n- relu"},
		"between words":     {"target: prix" + nbsp + "total", "target: prix" + nbsp + "total"},
		"in quotes":         {`a: "x:` + nbsp + `\"` + nbsp + `",` + nbsp + `b`, `a: "x:` + nbsp + `\"` + nbsp + `", b`},
		"an apostrophe":     {"# don't:" + nbsp + "x\na:" + nbsp + "1", "# don't: x\na: 1"},
		"an open quote":     {"a: 'x\nb:" + nbsp + "1", "a: 'x\nb: 1"},
		"not UTF-8":         {"a:" + nbsp + "\xe9", "a:" + nbsp + "\xe9"},
		"utf-16":            {mark16(binary.LittleEndian, "naïve: 𝛼\r\n"), "naïve: 𝛼\n"},
		"utf-16 big endian": {mark16(binary.BigEndian, "a: 1"), "a: 1"},
		"two marks":         {"\ufeff" + mark16(binary.BigEndian, "a: 1"), "a: 1"},
		"nothing":           {"", ""},
	} {
		if got := string(Clean([]byte(c.file))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// mark16 writes text as UTF-16 with a byte-order mark.
func mark16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + text)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

// Whatever the bytes: a clean text stays as it is, and UTF-8 keeps its lines and columns.
func FuzzClean(f *testing.F) {
	f.Add([]byte("\ufeffa:\u00a0'b'\r\n"))
	f.Add([]byte(mark16(binary.LittleEndian, "a: \"\\\"\"")))
	f.Fuzz(func(t *testing.T, file []byte) {
		got := Clean(bytes.Clone(file))
		if again := Clean(bytes.Clone(got)); !bytes.Equal(again, got) && !bytes.HasPrefix(got, []byte("\ufeff")) {
			t.Errorf("%q becomes %q, and that %q", file, got, again)
		}
		if !utf8.Valid(file) {
			return
		}
		lines := strings.Split(strings.TrimPrefix(strings.ReplaceAll(strings.ReplaceAll(string(file), "\r\n", "\n"), "\r", "\n"), "\ufeff"), "\n")
		for i, line := range strings.Split(string(got), "\n") {
			if i >= len(lines) || utf8.RuneCountInString(line) != utf8.RuneCountInString(lines[i]) {
				t.Fatalf("line %d of %q is %q", i, file, line)
			}
		}
	})
}
