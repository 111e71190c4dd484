package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
)

// shopTable returns 100 rows with a column "extra". Tables that start at different rows share no record.
func shopTable(first int, extra func(row int) string) string {
	text := "id,price,extra,units\n"
	for i := range 100 {
		n := first + i
		text += fmt.Sprintf("order-%d,%d.%d,%s,%d\n", n, n*37%11, n, extra(i), n*n%53)
	}
	return text
}

func varied(row int) string { return fmt.Sprint(row * 7 % 5) }

// withGaps is varied, except that the last rows of a shopTable are empty.
func withGaps(gaps int) func(int) string {
	return func(row int) string {
		if row >= 100-gaps {
			return ""
		}
		return varied(row)
	}
}

// modelOfTable writes the initial model of the automatic job for a table, and returns its path.
func modelOfTable(t *testing.T, table, flags string) string {
	t.Helper()
	write(t, "old.csv", table)
	typedLine(t, "init old.csv --target units --force --out job.yaml "+flags)
	return begin(t, "job.yaml")
}

func TestEmptiedColumnGetsOneWarning(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		trainingGaps, gaps int
		flags, want        string
	}{
		{0, 100, "", "is missing in 100 of 100 rows"},
		{0, 30, "", "is missing in 30 of 100 rows"},
		{0, 30, "--set data.columns.extra=category", "is missing in 30 of 100 rows"},
		{0, 100, "--set data.columns.extra=text", "is missing in 100 of the first 100 rows.*usually filled"},
		{0, 99, "--set data.columns.extra=text", "is missing in 99 of the first 100 rows.*usually filled"},
		{0, 0, "", ""},
		{0, 3, "", ""},
		{1, 100, "", "is missing in 100 of the first 100 rows.*usually filled"},
		{1, 95, "--set data.columns.extra=category", "is missing in 95 of the first 100 rows"},
		{80, 85, "", ""},
		{30, 60, "", ""},
		{30, 60, "--set data.columns.extra=text", ""},
		{60, 60, "--set data.columns.extra=text", ""},
		{0, 89, "--set data.columns.extra=text", ""},
		{0, 90, "--set data.columns.extra=text", "is missing in 90 of the first 100 rows"},
	} {
		path := modelOfTable(t, shopTable(0, withGaps(c.trainingGaps)), c.flags)
		write(t, "new.csv", shopTable(100, withGaps(c.gaps)))
		for _, command := range []string{"predict", "eval"} {
			out := typedLine(t, command+" "+path+" --records new.csv")
			if strings.Count(out, `column "extra"`) != min(len(c.want), 1) || !regexp.MustCompile(c.want).MatchString(out) {
				t.Errorf("%s with %+v:\n%s", command, c, out)
			}
		}
	}
}

func TestFewRowsWithoutATextGetNoWarning(t *testing.T) {
	t.Chdir(t.TempDir())
	path := modelOfTable(t, shopTable(0, varied), "--set data.columns.extra=text")
	for rows, warns := range map[int]bool{49: false, 50: true} {
		write(t, "new.csv", "price,extra\n"+strings.Repeat("3,\n", rows))
		if out := typedLine(t, "predict "+path+" --records new.csv"); strings.Contains(out, `column "extra"`) != warns {
			t.Errorf("%d rows:\n%s", rows, out)
		}
	}
}

func TestEmptyBeginningOfASparseColumn(t *testing.T) {
	t.Chdir(t.TempDir())
	path := modelOfTable(t, shopTable(0, withGaps(30)), "")
	for gaps, warns := range map[int]bool{60: false, 89: false, 90: true} {
		write(t, "new.csv", "price,extra\n"+strings.Repeat("3,\n", gaps)+strings.Repeat("3,1\n", 100-gaps))
		if out := typedLine(t, "predict "+path+" --records new.csv"); strings.Contains(out, `column "extra"`) != warns {
			t.Errorf("%d gaps:\n%s", gaps, out)
		}
	}
}

func TestServeWarnsOfAnEmptiedColumn(t *testing.T) {
	t.Chdir(t.TempDir())
	url := served(t, modelOfTable(t, shopTable(0, varied), "")) + "/predict"
	const whole, emptied = `{"price": 3, "extra": 1},`, `{"price": 3, "extra": null},`
	for _, c := range []struct {
		records, want string
	}{
		{strings.Repeat(whole, 20) + strings.Repeat(emptied, 20), "in 20 of 40 rows"},
		{emptied, "in the only row"},
		{strings.Repeat(whole, 20) + emptied, ""},
	} {
		response, err := http.Post(url, "", strings.NewReader("["+strings.TrimSuffix(c.records, ",")+"]"))
		if err != nil {
			t.Fatal(err)
		}
		var answer struct{ Warnings []string }
		err = json.NewDecoder(response.Body).Decode(&answer)
		response.Body.Close()
		if err != nil || len(answer.Warnings) != min(len(c.want), 1) || !strings.Contains(fmt.Sprint(answer.Warnings), c.want) {
			t.Errorf("got %q and %v, want %q", answer.Warnings, err, c.want)
		}
	}
}

func TestContinuedModelAndConstantColumns(t *testing.T) {
	t.Chdir(t.TempDir())
	constant := func(int) string { return "0" }
	for name, c := range map[string]struct {
		before, now func(int) string
		flags       string
		warns       bool
	}{
		"now varies":         {constant, varied, "", true},
		"ignored on purpose": {constant, varied, "--set data.columns.extra=ignore", false},
		"still constant":     {constant, constant, "", false},
		"now constant":       {varied, constant, "", false},
	} {
		path := modelOfTable(t, shopTable(0, c.before), "")
		write(t, "new.csv", shopTable(100, c.now))
		out := typedLine(t, "validate new.csv --set model="+path+" "+c.flags)
		if strings.Contains(out, `the columns ["extra"] vary`) != c.warns || strings.Contains(out, "=ignore") != c.warns ||
			strings.Contains(out, "because you left them out") != c.warns {
			t.Errorf("%s:\n%s", name, out)
		}
	}
}

func TestContinuedModelAndAnEmptyColumn(t *testing.T) {
	t.Chdir(t.TempDir())
	path := modelOfTable(t, shopTable(0, varied), "")
	for gaps, warns := range map[int]bool{100: true, 3: false} {
		write(t, "new.csv", shopTable(100, withGaps(gaps)))
		out := typedLine(t, "validate new.csv --set model="+path)
		out = strings.Join(strings.Fields(out), " ") // warnings are wrapped
		if strings.Contains(out, "fill in the column, or train a new model") != warns || strings.Contains(out, "write its values") || strings.Contains(out, "=ignore") {
			t.Errorf("%d gaps:\n%s", gaps, out)
		}
	}
}

func TestColumnThatNamesTheSplit(t *testing.T) {
	t.Chdir(t.TempDir())
	const obeyed, ambiguous, feature = "marks are held out", "the column seems to mark rows", ""
	for column, want := range map[string]string{
		"x: train valid test": obeyed, "x: Training PublicTest PrivateTest": obeyed, "x: train val test restval": obeyed,
		"is_train: True False": obeyed, "isTest: 0 1": obeyed, "split: train_2017 val_2017": obeyed,
		"train: T F": ambiguous, "train: 1 1 0": ambiguous, "x: train_2017 train_2017 test_2017": ambiguous,
		"x: Strength_Training Interval_Training Fitness_Test": feature, "x: train training test": feature, "split: 0 1 2": feature,
		"x: train bus car": feature, "x: dev test prod": feature, "x: train bus test": feature, "x: dev sales test training": feature,
		"is_valid: True False": feature, "train: ICE RE S": feature, "split: 0.5 1 2": feature, "split: 31 35 42": feature,
	} {
		name, values, _ := strings.Cut(column, ":")
		words := strings.Fields(values)
		table := shopTable(0, func(row int) string { return words[row%len(words)] })
		write(t, "t.csv", strings.Replace(table, "extra", name, 1))
		out := typedLine(t, "validate t.csv --target units")
		for _, message := range []string{obeyed, ambiguous} {
			if strings.Contains(out, message) != (message == want) {
				t.Errorf("%s: want the message %q:\n%s", column, want, out)
			}
		}
		if want == ambiguous {
			if out := typedLine(t, "validate t.csv --target units --set data.test.column="+name); !strings.Contains(out, obeyed) || strings.Contains(out, ambiguous) {
				t.Errorf("%s: the column is not obeyed on request:\n%s", column, out)
			}
		}
	}
}
