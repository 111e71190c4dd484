package remedy_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// TestMain prints its arguments if a shell has started it.
func TestMain(m *testing.M) {
	if os.Getenv("REMEDY_TEST_ECHO") != "" {
		fmt.Printf("%q", os.Args[1:])
		return
	}
	m.Run()
}

func TestTheShellOfThisSystemReadsWhatWePrint(t *testing.T) {
	want := []string{"", "~", `C:\my data\`, `C:\data\a.csv`, `a\"b"`, "a&b|c", `x="a&b|c^d"`, "*.csv", "a^b"}
	var words []string
	for _, argument := range want {
		words = append(words, remedy.ShellWord(argument))
	}
	for _, name := range awkwardNames() {
		for _, setting := range []string{remedy.Column(name, "ignore"), remedy.Set("data.missing_words", []string{name})} {
			words = append(words, strings.Trim(remedy.Shell().Spell(setting), "`"))
			want = append(want, "--set", spell(setting, nil).override())
		}
	}

	checkEcho(t, words, want)
}

func TestTheShellReadsAnUnpairedQuote(t *testing.T) {
	tier.WineLacks(t, "the rule of cmd.exe that any quote ends a string: it looks for a later one")
	const argument = `5" & <more>`
	checkEcho(t, []string{remedy.ShellWord(argument), remedy.ShellWord("a&b")}, []string{argument, "a&b"})
}

// checkEcho checks the arguments that a program gets if a shell starts it with these words.
func checkEcho(t *testing.T, words, want []string) {
	t.Helper()
	t.Setenv("REMEDY_TEST_ECHO", "1")
	line := strings.Join(slices.Insert(words, 0, remedy.ShellWord(os.Args[0])), " ")
	if got, err := shell(line).CombinedOutput(); err != nil || string(got) != fmt.Sprintf("%q", want) {
		t.Errorf("%s: %v\ngot  %s\nwant %q", line, err, got, want)
	}
}

func TestCmdGetsDoubleQuotes(t *testing.T) {
	for setting, want := range map[string]string{
		remedy.Set("epochs", 2):         "`--set epochs=2`",
		remedy.Column("it's", "ignore"): "`--set \"data.columns.it's=ignore\"`",
		remedy.Set("data.decimal", ","): "`" + `--set "data.decimal=\",\""` + "`",
	} {
		if got := remedy.Cmd.Spell(setting); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
