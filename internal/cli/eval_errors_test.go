package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// errorsJob returns a job with one dense layer, whose data section ends in the given fields.
func errorsJob(data, loss string) string {
	return "name: j\ndata: {format: csv, train: t.csv, " + data + "}\nmodel: [dense]\nloss: " + loss + "\noptimizer: {adam: 0.05}\nepochs: 1\nglobal_batch: 4\nlanes: 1\n"
}

// wantErrors runs `eval MODEL new.csv` with each set of flags, and matches its output or its error.
func wantErrors(t *testing.T, model, table string, cases map[string]string) {
	t.Helper()
	t.Chdir(filepath.Dir(model))
	write(t, "new.csv", table)
	for flags, want := range cases {
		out, err := typed(t, append([]string{"eval", model, "new.csv"}, strings.Fields(flags)...)...)
		if err != nil {
			out = "error: " + err.Error()
		}
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s printed\n%s\nwant %s", flags, out, want)
		}
	}
}

func TestEvalListsTheMostConfidentMistakes(t *testing.T) {
	_, model := trainedOn(t, errorsJob("target: kind, columns: {kind: category, line: category}", "cross_entropy"), "x,line,kind\n-2,=a,low\n-1,b,low\n1,=a,high\n2,b,high\n")
	wantErrors(t, model, "x,line,kind\n-2,b,low\n0.5,b,low\n\n2,=a,low\n-1,b,high\n2,b,high\n", map[string]string{
		"--errors 1":                `(?s)^5 new records\n.*\n\n3 of 5 records are wrong; the most confident mistakes:\nline 5  actual low  predicted high  \(\S+ %\)\n    x=2  line==a\n$`,
		"--errors 9 --format csv":   `^line,target,predicted,confidence,x,line_input\n5,low,high,\S+,2,'=a\n6,high,low,\S+,-1,b\n3,low,high,\S+,0.5,b\n`,
		"--errors 1 --format jsonl": `^{"line":5,"target":"low","predicted":"high","confidence":[\d.]+,"inputs":{"line":"=a","x":"2"}}\n$`,
		"--errors 2 --json":         `"records":5,.*"errors":\[{"line":5,.*},{"line":6,[^\[]*}\]`,
		"--errors 2 --out bad.json": `(?s)5 new records`,
		"--errors 2 --out new.csv":  `^error: .*--records`,
		"--errors 2 --out bad.xlsx": `^error: the mistakes cannot be written as "xlsx"`,
		"--format csv":              `^error: .*add --errors 20`,
		"--errors -1":               `^error: --errors -1`,
	})
	if saved, err := os.ReadFile("bad.json"); err != nil || strings.Count(string(saved), `"predicted"`) != 2 {
		t.Errorf("bad.json holds %s, error %v; want 2 mistakes", saved, err)
	}

	wantErrors(t, model, "x,line,kind\n-2,b,low\n", map[string]string{
		"--errors 5":               `\n0 of 1 records are wrong\n$`,
		"--errors 5 --json":        `"errors":\[\]`,
		"--errors 5 --format json": `^\[\]\n$`,
	})
}

// Each column of a regression has its own list, and the true answers are those of the file.
func TestEvalListsTheLargestErrors(t *testing.T) {
	_, model := trainedOn(t, errorsJob("target: [a, b]", "mse"), "x,a,b\n1,10,-1\n2,20,-2\n3,30,-3\n4,40,-4\n")
	wantErrors(t, model, "x,a,b\n1,23393689,-1\n2,20,5.25\n", map[string]string{
		"--errors 1":              `\na: the largest errors:\nline 2  actual 23393689  predicted (9\.99|10)\S*\n    x=1\n\nb: the largest errors:\nline 3  actual 5.25  predicted -(1\.99|2)`,
		"--errors 1 --format csv": `\nline,output,target,predicted,difference,x\n2,a,23393689,\S+,-233936\S+,1\n3,b,5.25,\S+,-7\.2\S+,2\n$`,
	})
}

// The error of a quantile regression is that of its median.
func TestEvalListsTheErrorsOfTheMedian(t *testing.T) {
	_, model := trainedOn(t, errorsJob("target: y", "{quantile: [0.1, 0.5, 0.9]}"), "x,y\n"+strings.Repeat("1,0\n1,50\n1,50\n1,100\n", 2))
	wantErrors(t, model, "x,y\n1,60\n1,0\n", map[string]string{"--errors 1": `\nline 3  actual 0  predicted (4[5-9]|5[0-5])`})
}

func TestEvalListsWrongLabels(t *testing.T) {
	_, model := trainedOn(t, errorsJob("target: tags, columns: {tags: list}", "binary_cross_entropy"), "x,y,tags\n1,0,a\n0,1,b\n1,1,a|b\n0,0,c\n")
	wantErrors(t, model, "x,y,tags\n1,1,a|b\n1,1,a\n0,1,b\n", map[string]string{
		"--errors 5": `\n1 of 3 records are wrong; the most confident mistakes:\nline 3  actual a  predicted a, b  \(9\S+ %\)\n    x=1  y=1\n$`,
	})

	// The probability of a is exactly 1, which is not above the threshold.
	wantErrors(t, model, "x,y,tags\n1000,0,a\n", map[string]string{"--errors 5 --threshold 1": `\n1 of 1 records are wrong`})
}

// A missing target is no mistake.
func TestEvalListsTheMistakesOfEveryOutput(t *testing.T) {
	_, model := trainedOn(t, outputsJob, "note,size,price,mood\ngood,1,100,glad\nbad,2,200,sad\ngood,3,300,\nbad,4,,sad\n")
	wantErrors(t, model, "note,size,price,mood\ngood,1,900,\nbad,2,,glad\n", map[string]string{
		"--errors 5 --format csv": `\nline,output,target,predicted,confidence,difference,size,note\n2,cost,900,\S+,,-\S+,1,good\n3,feeling,glad,sad,\S+,,2,bad\n$`,
	})
}
