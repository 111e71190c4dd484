package dataset

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestListsOfNumbersOrDecimals(t *testing.T) {
	pairs := oneOf("1", "2", "3", "4", "10", "1,2", "1,3", "2,4", "3,4")
	rooms := oneOf("1", "1,5", "2", "2,5", "3", "3,5", "4", "4,5", "5", "5,5", "6")
	once := func(value string, f func(int) string) func(int) string {
		return func(i int) string { return []string{value, f(i)}[min((i+1)%150, 1)] }
	}
	for name, c := range map[string]struct {
		field func(int) string
		want  string // the type, and whether a warning suggests a list
	}{
		"a triple":      {once("1,3,25", pairs), "list false"},
		"a space":       {once("1, 3", pairs), "list false"},
		"a final zero":  {once("4,10", pairs), "list false"},
		"pairs":         {pairs, "number true"},
		"leading zero":  {once("4,05", pairs), "number false"},
		"a repetition":  {once("3,3", pairs), "number false"},
		"halves":        {rooms, "number false"},
		"a typo":        {once("1,2,5", rooms), "number false"},
		"grades":        {oneOf("1", "1,3", "1,7", "2", "2,3", "2,7", "3"), "number false"},
		"wind":          {oneOf("11,5", "8", "9,7", "10,3", "7,4", "14,9", "5,7", "3,4", "4", "12,3", "13,8"), "number false"},
		"prices":        {func(i int) string { return fmt.Sprintf("%d,%02d", noise(1, i)%100, noise(4, i)%100) }, "number false"},
		"tenths":        {func(i int) string { return fmt.Sprintf("%d,%d", noise(1, i)%10, noise(4, i)%10) }, "number false"},
		"thousands":     {oneOf("812", "1,250", "3,527", "12,400", "1,234,567"), "number false"},
		"Indian groups": {oneOf("812", "1,250", "1,23,456", "12,34,567", "2,45,678"), "number false"},
	} {
		table := profileOf(t, rowsOf("x,y", 200, func(i int) string { return fmt.Sprintf("%d,%q", noise(2, i), c.field(i)) }), "y")
		if got := fmt.Sprint(table.Columns[1].Type, " ", strings.Contains(fmt.Sprint(table.Warnings), "columns.y=list")); got != c.want {
			t.Errorf("%s: %s, want %s; %v", name, got, c.want, table.Warnings)
		}
	}
}

func TestClassesThatDifferByCase(t *testing.T) {
	table := profileOf(t, rowsOf("x,y", 60, func(i int) string { return fmt.Sprint(noise(2, i), ",", []string{"Yes", "yes", "No", "no."}[i%4]) }), "y")
	if got := fmt.Sprint(table.Warnings); !matches(`"Yes" and "yes".*spell.* only 2\b`, got) {
		t.Errorf("the warnings are %s", got)
	}
}

func TestImagesInASubfolder(t *testing.T) {
	_, photo := greyImage(0)
	table := []byte(rowsOf("photo,y", 12, func(i int) string { return fmt.Sprintf("%d.png,%d", i, i%2) }))
	for folders, want := range map[string]string{ // the folders that are read, or the warning
		". train":                  ".",
		"train test":               "test train",
		"jpeg/train jpeg/test all": "jpeg/test jpeg/train",
		"scans":                    "scans",
		"masks photos":             "photos",
		"small large":              "may be in several folders",
		"a/b/c":                    "is not a file",
	} {
		files := fstest.MapFS{"train.csv": {Data: table}, "test.csv": {Data: table}}
		for folder := range strings.FieldsSeq(folders) {
			for i := range 12 {
				files[path.Join(folder, fmt.Sprint(i, ".png"))] = &fstest.MapFile{Data: photo}
			}
		}
		root, section := t.TempDir(), object{"format": "csv", "train": "train.csv", "test": "test.csv", "target": "y"}
		if err := os.CopyFS(root, files); err != nil {
			t.Fatal(err)
		}
		p, err := Profile(t.Context(), decodeSpec(t, section), root)
		if err != nil {
			t.Fatal(err)
		}
		if p.Columns[0].Type != "image" {
			if !strings.Contains(fmt.Sprint(p.Warnings), `is not read as images: "0.png" `+want) {
				t.Errorf("%s: %v, want %s", folders, p.Warnings, want)
			}
			continue
		}
		spec, _, _ := build(t, with(with(section, p.Options()), object{"inputs": object{"photo": "photo"}, "image": object{"size": 1}}), root)
		uploaded, err := spec.FilesBelow(t.Context(), root)
		var read []string
		for _, file := range uploaded {
			if filepath.Ext(file) == ".png" {
				read = append(read, within(root, filepath.Dir(file)))
			}
		}
		if got := strings.Join(slices.Compact(read), " "); got != want || err != nil {
			t.Errorf("%s: reads %s, want %s; %v", folders, got, want, err)
		}
	}
}

func TestAFewListsLeaveNumbersAlone(t *testing.T) {
	table := profileOf(t, rowsOf("x,age", 1000, func(i int) string {
		if i%300 == 299 {
			return fmt.Sprintf(`%d,"25, %d"`, noise(2, i), i/10)
		}
		return fmt.Sprint(noise(2, i), ",", 18+noise(1, i)%60)
	}), "age")
	if c := table.Columns[1]; c.Type != "number" || c.Invalid != 3 {
		t.Errorf("the type is %s, with %d invalid values", c.Type, c.Invalid)
	}
}

func TestImagesInAFolderForEachClassGetAWarning(t *testing.T) {
	files, root := fstest.MapFS{}, t.TempDir()
	files["t.csv"] = &fstest.MapFile{Data: []byte(rowsOf("photo,y", 24, func(i int) string {
		files[fmt.Sprintf("class%d/%d.png", i/12, i)] = &fstest.MapFile{}
		return fmt.Sprintf("%d.png,%d", i, i/12)
	}))}
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	p, err := Profile(t.Context(), decodeSpec(t, object{"format": "csv", "train": "t.csv", "target": "y"}), root)
	if err != nil || p.Columns[0].Type != "ignore" || !strings.Contains(fmt.Sprint(p.Warnings), `"12.png" is not a file in class0`) {
		t.Errorf("%v, %v", p, err)
	}
}

func TestWarningsOfStructuresAndHeaders(t *testing.T) {
	quoted := func(format string) string {
		return rowsOf("a,b", 40, func(i int) string { return fmt.Sprintf(`%d,"`+format+`"`, i%7, i) })
	}
	answers := func(i int) string { return fmt.Sprintf("%d,%d,%c", 20+i*i, i%3, 'a'+i) }
	comments := func(i int) string { return fmt.Sprintf("this is comment %d,%d,e%c", i, i%3, 'a'+i) }
	for name, c := range map[string]struct{ table, want string }{
		"compact vectors":  {quoted("[%d.25,-63.5]"), ""},
		"lists of objects": {quoted(`[{""type"": ""exam"", ""score"": %d}]`), "has lists of objects"},
		"a short survey":   {rowsOf("age,rating,name\nHow old?,How content?,Who?\nQID1,QID2,QID3", 5, answers), "data.train.skip=2"},
		"a short table":    {rowsOf("age,rating,name", 5, answers), ""},
		"no header":        {rowsOf(comments(20), 20, comments), "data.header=false"},
		"a numeric name":   {rowsOf("age,1,name", 5, answers), ""},
	} {
		root := writeFiles(t, map[string][]byte{"t.csv": []byte(c.table)})
		p, err := Profile(t.Context(), decodeSpec(t, object{"format": "csv", "train": "t.csv"}), root)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(fmt.Sprint(p.Warnings), c.want) || len(p.Warnings) != min(len(c.want), 1) {
			t.Errorf("%s: %v, want %q", name, p.Warnings, c.want)
		}
	}
}

func TestARepeatedNumberIsNotAListOfLabels(t *testing.T) {
	table := profileOf(t, rowsOf("x,position", 200, func(i int) string {
		if i%25 == 24 {
			return fmt.Sprintf("%d,%d;%[2]d", noise(2, i), i%12)
		}
		return fmt.Sprint(noise(2, i), ",", i%12)
	}), "position")
	if c := table.Columns[1]; c.Type != "number" || c.Invalid != 8 {
		t.Errorf("the type is %s, with %d invalid values", c.Type, c.Invalid)
	}
}

func TestANumberedTargetSuggestsThatThereIsNoHeader(t *testing.T) {
	root := writeFiles(t, map[string][]byte{"t.csv": []byte("red,apple\ngreen,pear\n")})
	for target, want := range map[string]bool{"c2": true, "c3": false} {
		_, err := Profile(t.Context(), decodeSpec(t, object{"format": "csv", "train": "t.csv", "target": target}), root)
		if err == nil || strings.Contains(err.Error(), "data.header=false") != want {
			t.Errorf("%s: %v", target, err)
		}
	}
}

// The images are not among the files by which a cache finds the review.
func TestACachedReviewSeesNewImages(t *testing.T) {
	root := folder(t, map[string][]byte{"t.csv": []byte(rowsOf("photo,x,y", 60, func(i int) string { return fmt.Sprintf("cat_%03d,%d,%d", i, i%7, i%2) }))})
	spec := decodeSpec(t, object{"format": "csv", "train": "t.csv", "target": "y"})
	spec.Decoding.Cache = t.TempDir()
	warns := func() bool {
		p, err := Profile(t.Context(), spec, root)
		if err == nil {
			err = ReviewInputs(t.Context(), spec, root, p, false)
		}
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(fmt.Sprint(p.Warnings), "lack the file extension")
	}
	if warns() {
		t.Error("there is a warning without images")
	}

	_, photo := greyImage(0)
	images := fstest.MapFS{}
	for i := range 60 {
		images[fmt.Sprintf("images/cat_%03d.png", i)] = &fstest.MapFile{Data: photo}
	}
	if err := os.CopyFS(root, images); err != nil {
		t.Fatal(err)
	}
	if !warns() {
		t.Error("the images are not noticed")
	}
}
