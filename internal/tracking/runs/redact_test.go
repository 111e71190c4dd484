package runs

import "testing"

func TestRedactJobFileRemovesOnlyThePrefix(t *testing.T) {
	const before, after = "model: [{embedding: {tokens: 9}}]\n", "\nlanes: 4\n"
	for field, want := range map[string]string{
		"shared_prefix: {fraction: 0.8, tokens: [1, 2]}":           "shared_prefix: true",
		"shared_prefix:\n  fraction: 0.8\n  tokens:\n  - 1\n  - 2": "shared_prefix: true",
		"shared_prefix: false":                                     "shared_prefix: false",
		"seed: 1":                                                  "seed: 1",
	} {
		if got := string(RedactJobFile([]byte(before + field + after))); got != before+want+after {
			t.Errorf("%q becomes %q", field, got)
		}
	}
}
