package cli

import (
	"errors"
	"strings"
	"testing"
)

func TestVersionReportsTheSelfTest(t *testing.T) {
	for _, c := range []struct {
		result         error
		field, warning string
	}{
		{nil, `"self_test":"ok"`, ""},
		{errors.New("wrong JPEG"), `"self_test":"wrong JPEG"`, "warning: wrong JPEG\n"},
	} {
		var out, log strings.Builder
		cmd := newVersion(func() error { return c.result })
		cmd.SetArgs([]string{"--json"})
		cmd.SetOut(&out)
		cmd.SetErr(&log)

		if err := cmd.Execute(); err != nil || !strings.Contains(out.String(), c.field) || log.String() != c.warning {
			t.Errorf("got %q, %q, %v; want %s and %q", &out, &log, err, c.field, c.warning)
		}
	}
}
