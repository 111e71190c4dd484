package dataset

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestTheNullOfSQLIsMissingAmongNumbers(t *testing.T) {
	write := func(null string) string {
		text := rowsOf("", 60, func(i int) string {
			fields := strings.Split(fmt.Sprintf("%d.5\t%d\tk%d\t2024-01-%d\ta|t%d\t[%d.5, 1]\tu%d\tsome words %d", i*i%23, i%13, i%3, 10+i%17, i%4, i%7, i%5, i%6), "\t")
			if at := i % 20; at < 2 || at == 3 || at == 5 { // numbers, dates and vectors
				fields[at] = null
			}
			return strings.Join(fields, "\t")
		})
		return writeTree(t, map[string]string{"t.csv": text[1:]}) // as in these exports, there is no header
	}
	usual, sql := write("NULL"), write(`\N`)
	section := tableSection(object{"target": "c2", "columns": object{"c2": "number", "c5": "list", "c7": "id", "c8": "text"}})
	options := profileSection(t, section, sql).Options()
	if want := profileSection(t, section, usual).Options(); !reflect.DeepEqual(options, want) {
		t.Fatalf("%v, want %v", options, want)
	}
	section = with(with(section, options), object{"missing": "mean", "inputs": object{"a": []any{"c1", "c3", "c4", "c5", "c6"}, "b": "c7", "c": "c8"}})
	compareTask(t, section, usual, sql)
}

func TestTheNullOfSQLStaysACategory(t *testing.T) {
	for _, job := range []object{{}, {"missing": "drop"}, {"missing_words": []any{"", "NA", "NaN", "nan", "null", "?"}}} {
		if _, m, _ := encodedTable(t, "x,y\n\\N,1\na,2\n", with(job, object{"columns": object{"x": "category"}})); len(m.Fit.Columns[0].Categories) != 2 {
			t.Errorf("%v: %v", job, m.Fit.Columns)
		}
	}
}

func TestTheNullOfSQLIsMissingInEveryTask(t *testing.T) {
	write := func(null string) string {
		text := rowsOf("date,shop,item,amount", 56, func(i int) string { return fmt.Sprintf("2024-01-%02d,s%d,i%d,%d", 1+i/2, i%2, i%9, i*i%17) })
		return writeTree(t, map[string]string{"t.csv": strings.ReplaceAll(text, ",13\n", ","+null+"\n")})
	}
	empty, sql := write(""), write(`\N`)
	for name, section := range ledgerTasks() {
		if section["format"] != "interactions" {
			section["missing"] = "mean"
		}
		t.Run(name, func(t *testing.T) { compareTask(t, section, empty, sql) })
	}
	chats := func(null string, rules int) any {
		return tableData(t, "a.csv", strings.ReplaceAll("prompt,completion,system\na,b,~\nb,~,a\n\\N,a,b\n", "~", null), Language{Table: true, Rules: rules}).sequences(t)
	}
	if want := chats("", 0); !reflect.DeepEqual(chats(`\N`, 0), want) || reflect.DeepEqual(chats(`\N`, 4), want) {
		t.Errorf("chats: %v, want %v, but not by the rules of 0.6", chats(`\N`, 0), want)
	}
	if got, _, err := readTagged(t, "a.csv", "id,tokens,tags\n1,a b,O X\n2,\\N,\\N\n", nil); err != nil || strings.Contains(got, `\N`) {
		t.Errorf("tagged: %s, %v", got, err)
	}
}
