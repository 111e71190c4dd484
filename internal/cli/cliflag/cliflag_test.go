package cliflag

import (
	"slices"
	"testing"

	"github.com/spf13/pflag"
)

func TestFlagsOfAPlanClearTheOldPlanOnce(t *testing.T) {
	flags := pflag.NewFlagSet("submit", pflag.ContinueOnError)
	overrides := flags.StringArray("set", nil, "")
	scale(flags)
	if err := flags.Parse([]string{"--machines", "3", "--network", "100Mbit"}); err != nil {
		t.Fatal(err)
	}

	want := []string{"scale.machines=3", "scale.planned=null", "scale.network=100Mbit"}
	if !slices.Equal(*overrides, want) {
		t.Errorf("the overrides are %q, want %q", *overrides, want)
	}
}
