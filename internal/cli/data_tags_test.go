package cli

import (
	"strings"
	"testing"
)

func TestDataNamesTheTaskThatTrainFindsForTags(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "rows.jsonl", strings.Repeat(`{"tokens": ["to", "Mount", "Fuji", "now"], "labels": [0, 1, 2, 0], "topics": ["travel"]}`+"\n"+
		`{"tokens": ["no", "hill"], "labels": [0, 0], "topics": ["travel", "sport", "maps"]}`+"\n", 10))
	for target, want := range map[string]string{"labels": "token classification with 3 tags", "topics": "multi-label classification with 3 labels"} {
		if out, err := typed(t, "data", "rows.jsonl", "--target", target); err != nil || !strings.Contains(out, want) {
			t.Errorf("--target %s: %v\n%s", target, err, out)
		}
	}
	write(t, "pos.conllu", "# text = a\n1\ta\ta\tDET\t_\t_\t_\t_\t_\t_\n")
	if _, err := typed(t, "data", "pos.conllu"); err == nil || !strings.Contains(err.Error(), "lockstep data pos.conllu --model") {
		t.Errorf("a CoNLL file: %v", err)
	}
}

func TestSettingsForTrainLeaveTheProfileOfATable(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "t.csv", "x,y\n1,a\n2,b\n")
	write(t, "config.yaml", "text-encoder: ./bert\ntest: absent.csv\n")
	if got, want := typedLine(t, "data t.csv --config config.yaml"), typedLine(t, "data t.csv"); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
