package cli

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestAdjustFreesThePlan(t *testing.T) {
	tier.From(t, tier.CI)
	for flag, want := range map[string]string{"--adjust=false": "run `lockstep validate ../../examples/digits/job.yaml --set epochs=200 --set 'scale={cores: 1}' --machines 8 --adjust=false --adjust`", "--adjust": "scale: on 8 machines"} {
		out, err := typed(t, "validate", "../../examples/digits/job.yaml", "--set", "epochs=200", "--set", "scale={cores: 1}", "--machines", "8", flag)
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v, and no %q in:\n%s", flag, err, want, out)
		}
		if strings.Contains(out, "scale: on ") != strings.Contains(out, "without plan  this one") {
			t.Errorf("%s: a plan must be compared with the job without it:\n%s", flag, out)
		}
	}
}

func TestInitLetsAPlanAdjustOnlyWhatItWrites(t *testing.T) {
	tier.From(t, tier.CI)
	model := hubtest.Folder(t, "bert")
	t.Chdir(t.TempDir())
	write(t, "texts.csv", hubtest.Texts(4000))
	training := func(arguments string) string {
		_, text, _ := strings.Cut(typedLine(t, "validate --resolved "+arguments), "\nmodel:")
		return text
	}
	const scale = " --machines 4 --set scale.cores=1"
	for name, data := range map[string]string{"tuned.yaml": "texts.csv --target category --set data.columns.text=text --model " + model, "table.yaml": "texts.csv --target category"} {
		typedLine(t, "init "+data+scale+" --out "+name)
		if got, want := training(name), training(data+scale); got != want || !strings.Contains(got, "planned") {
			t.Errorf("%s resolves to\n%s\nand its command to\n%s", name, got, want)
		}
	}

	if tuned, table := readText(t, "tuned.yaml"), readText(t, "table.yaml"); strings.Contains(tuned, "adjust:") || !strings.Contains(table, "epochs, optimizer]") {
		t.Errorf("only the table's file should have scale.adjust:\n%s\n%s", tuned, table)
	}
	if got := training("tuned.yaml --set global_batch=4"); !strings.Contains(got, "global_batch: 4\n") {
		t.Errorf("the plan has changed a setting that was added to the file:\n%s", got)
	}
}

func TestValidateComparesAPlanForFineTuning(t *testing.T) {
	tier.From(t, tier.CI)
	model := hubtest.Folder(t, "bert")
	t.Chdir(t.TempDir())
	write(t, "texts.csv", hubtest.Texts(4000))
	// The model is tiny, so it gains from further machines only with a large batch.
	out := typedLine(t, "validate texts.csv --target category --set data.columns.text=text --set global_batch=1024 --machines 4 --set scale.cores=1 --model "+model)
	if !strings.Contains(out, "without plan  this one") {
		t.Errorf("the job without a plan is missing:\n%s", out)
	}
}
