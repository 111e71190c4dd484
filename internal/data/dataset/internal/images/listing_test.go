package images

import "testing"

func TestOnlyFolderOfASingleArchiveIsItsClass(t *testing.T) {
	members := [][]member{{{name: "a/1.png", label: "0", isImage: true}, {name: "a/2.png", label: "1", isImage: true}}}
	for _, single := range []bool{true, false} {
		l := &listing{members: members, single: single}
		if got := l.usesLabels(); got == single {
			t.Errorf("single %v: uses labels %v", single, got)
		}
	}
}
