package config

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func commandOfAllTypes() *cobra.Command {
	cmd := &cobra.Command{}
	cmd.Flags().String("text", "", "")
	cmd.Flags().StringSlice("list", nil, "")
	cmd.Flags().StringToString("pairs", nil, "")
	return cmd
}

func valuesOf(cmd *cobra.Command) map[string][]string {
	all := map[string][]string{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) { all[f.Name] = Values(f) })
	return all
}

func TestValuesSurviveArgumentsAndFiles(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func(letters string) string {
		all, text := []rune(letters), "a"
		for range random.IntN(6) {
			text += string(all[random.IntN(len(all))])
		}
		return text + "z"
	}
	const odd = `b1 ,:#"'\[{ü-*`
	for range 500 {
		from := commandOfAllTypes()
		f := from.Flags()
		list := []string{word(odd), word(odd)}[:1+random.IntN(2)]
		if f.Set("text", word(odd)) != nil || f.Lookup("list").Value.(pflag.SliceValue).Replace(list) != nil || f.Set("pairs", "k="+word(odd)) != nil || f.Set("pairs", "l="+word(odd)) != nil {
			t.Fatal("a flag refuses its value")
		}
		byArgs, byFile, settings := commandOfAllTypes(), commandOfAllTypes(), map[string][]string{}
		f.VisitAll(func(f *pflag.Flag) {
			settings[f.Name] = FileValues(f)
			if err := byArgs.Flags().Parse(Args(f)); err != nil {
				t.Fatal(err)
			}
		})
		text, err := Update("f", nil, settings)
		if err == nil {
			err = ApplyFile(byFile, "f", text)
		}
		if diff := cmp.Diff(valuesOf(from), valuesOf(byArgs)) + cmp.Diff(valuesOf(from), valuesOf(byFile)); diff != "" || err != nil {
			t.Fatalf("%v\n%s\n%s", err, text, diff)
		}
	}
}

func TestUpdateKeepsTheRest(t *testing.T) {
	const before = "# head\nroots:\n  - /a\n  - /b\n\n# about id\nid: x # mine\ntoken: t\nthreads: 2"
	got, err := Update("f", []byte(before), map[string][]string{"roots": {"/c"}, "token": nil, "absent": nil, "new": {"1", "2"}})
	if want := "# head\nroots: \"/c\"\n\n# about id\nid: x # mine\nthreads: 2\nnew: [\"1\", \"2\"]\n"; string(got) != want || err != nil {
		t.Errorf("%v\n%s", err, got)
	}
	if got, err := Update("f", []byte("# only this\n"), map[string][]string{"a": {"1"}}); string(got) != "# only this\na: \"1\"\n" {
		t.Errorf("%v\n%s", err, got)
	}
	for _, key := range []string{"a", "b", "c"} {
		if got, err := Update("f", []byte("{a: 1, b: 2}\n"), map[string][]string{key: {"3"}}); err == nil || !strings.Contains(err.Error(), "line of its own") {
			t.Errorf("%s: %v\n%s", key, err, got)
		}
	}
}

func FuzzUpdate(f *testing.F) {
	f.Add("a: 1\nb:\n  - x\n# c\n", "b")
	f.Fuzz(func(t *testing.T, source, value string) {
		text, err := Update("f", []byte(source), map[string][]string{"b": {value}})
		if err != nil {
			return
		}
		if _, err := parse("f", text); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	})
}
