package reasoning

import "testing"

func TestStrip(t *testing.T) {
	for _, c := range [][3]string{
		{"", "yes", "yes"}, {"", "<think>\nhm\n</think>\n\nyes", "yes"}, {"", "<|channel>thought\nhm\n<channel|>yes", "yes"},
		{"a<think>\n", "hm</think>yes", "yes"}, {"<|channel>thought\n", "hm<channel|>yes", "yes"}, {"<think>\n\n</think>\n\n", "yes", "yes"},
		{"", "<think>hm", ""}, {"", "<|channel>thought\nhm", ""}, {"a<think>\n", "hm", ""}, {"<|channel>thought\n", "hm", ""}, {"", "a <think> b", "a <think> b"},
	} {
		if got := Strip(c[0], c[1]); got != c[2] {
			t.Errorf("%q after %q: %q, want %q", c[1], c[0], got, c[2])
		}
	}
}
