package runs

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestCompare(t *testing.T) {
	got, err := Compare([][]byte{
		[]byte("name: a\nepochs: 2\nmodel: [relu, {dense: 3}]\noptimizer: {adam: {lr: 0.1}}\n"),
		[]byte("name: a\nepochs: 3\nmodel: [relu, {dense: 4}]\noptimizer: {sgd: {lr: 0.1}}\n"),
	})
	want := []Difference{{"epochs", []string{"2", "3"}}, {"model[1].dense", []string{"3", "4"}}, {"optimizer.adam.lr", []string{"0.1", ""}}, {"optimizer.sgd.lr", []string{"", "0.1"}}}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	if _, err := Compare([][]byte{[]byte("a: [")}); err == nil {
		t.Error("no error for a broken file")
	}
}
