package textfile

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// rowsOf reads a whole text. Each row begins with its line.
func rowsOf(text string, f Format) (rows [][]string, err error) {
	r := NewRows(bufio.NewReaderSize(strings.NewReader(text), 16), f)
	for {
		fields, err := r.Next()
		if err == io.EOF {
			return rows, nil
		}
		if err != nil {
			return rows, err
		}
		rows = append(rows, append([]string{fmt.Sprint(r.Line())}, fields...))
	}
}

func TestRows(t *testing.T) {
	comma := Format{Separator: ',', Quotes: true}
	for _, c := range []struct {
		text   string
		format Format
		want   string // rows | fields, or an error
	}{
		{"a,b\n1,2\n", comma, "1|a|b 2|1|2"},
		{"a,b\r\n\r\n1,\n", comma, "1|a|b 3|1|"},
		{"a,b\r1,2\r", comma, "1|a|b 2|1|2"},
		{"a\t\tb", Format{Separator: '\t', Quotes: true}, "1|a||b"},
		{"\"a\"\t \"b\"\t\t\"c\"", Format{Separator: '\t', Quotes: true}, "1|a|b||c"},
		{"aéb", Format{Separator: 'é'}, "1|a|b"},
		{`"a,""b""",c`, comma, `1|a,"b"|c`},
		{"3, \"in, out\" ,x", comma, "1|3|in, out|x"},
		{"\"two\r\nlines\",x\ny,z", comma, "1|two\nlines|x 3|y|z"},
		{`TV 40" flat,tv`, comma, `1|TV 40" flat|tv`},
		{`"TV 40" flat, big",tv`, comma, `1|TV 40" flat, big|tv`},
		{`"TV" 40 inch,"tv"`, comma, `1|"TV" 40 inch|tv`},
		{`"a \"good\" one, say ""I""",x,"C:\\"`, comma, `1|a "good" one, say "I"|x|C:\`},
		{`"he said \"yes\"",x`, comma, `1|he said "yes"|x`},
		{`"C:\",x`, comma, `1|C:\|x`},
		{`"{""a"": ""x \""y\"", z""}",1`, comma, `1|{"a": "x \"y\", z"}|1`},
		{"a\n\"b,\nc\nd", comma, "line 2 has a quote that is not closed"},
		{"\"b,\nc\"d,\n", comma, "line 1 has a quote that is not closed"},
		{`"a",b`, Format{Separator: ','}, `1|"a"|b`},
		{"a,b\n" + strings.Repeat("x", MaxRow+1), comma, "line 2 is longer than 16 MiB"},
		{"\"" + strings.Repeat(strings.Repeat("x", 1<<20)+"\n", 17), comma, "line 16 is longer than 16 MiB"},
	} {
		rows, err := rowsOf(c.text, c.format)
		var out []string
		for _, row := range rows {
			out = append(out, strings.Join(row, "|"))
		}
		got := strings.Join(out, " ")
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%.40q: %q, want %q", c.text, got, c.want)
		}
	}
}

// sameAsStrict compares with encoding/csv, which reads less, but that right.
func sameAsStrict(t *testing.T, text string) {
	t.Helper()
	strict := csv.NewReader(strings.NewReader(text))
	strict.FieldsPerRecord = -1
	want, err := strict.ReadAll()
	if err != nil || strings.Contains(strings.ReplaceAll(text, "\r\n", ""), "\r") { // lines of a Mac
		_, _ = rowsOf(text, Format{Separator: ',', Quotes: true}) // must not panic
		return
	}
	got, err := rowsOf(text, Format{Separator: ',', Quotes: true})
	for i := range got {
		got[i] = got[i][1:]
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Fatalf("%q: %v (-strict +ours):\n%s", text, err, diff)
	}
}

func TestRowsAsStrict(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 50_000 {
		var b strings.Builder
		for range random.IntN(12) {
			b.WriteString([]string{"a", `"`, `"`, ",", "\n", "\r\n", `\`, " ", `""`, `",`, `,"`}[random.IntN(11)])
		}
		sameAsStrict(t, b.String())
	}
}

func FuzzRows(f *testing.F) {
	f.Add("a,\"b\"\"\n\",c\r\n")
	f.Fuzz(sameAsStrict)
}

func BenchmarkRows(b *testing.B) {
	for name, row := range map[string]string{"plain": "1.25,north,17,some words here,3\n", "quoted": "1.25,\"north, far\",17,\"some \"\"words\"\" here\",3\n"} {
		b.Run(name, func(b *testing.B) {
			text := strings.Repeat(row, 10_000)
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				r := NewRows(bufio.NewReaderSize(strings.NewReader(text), bufferSize), Format{Separator: ',', Quotes: true})
				for {
					if _, err := r.Next(); errors.Is(err, io.EOF) {
						break
					} else if err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}

func TestSplit(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		line := ""
		for range random.IntN(31) {
			line += ",,-+a\x00\xac\xff"[random.IntN(8):][:1]
		}
		if got, want := split(nil, line, ','), strings.Split(line, ","); !slices.Equal(got, want) {
			t.Fatalf("%q gives %q", line, got)
		}
	}
}
