package restore

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"k8s.io/apimachinery/pkg/api/resource"
)

// WriteJSON prints an array, which may be empty.
func WriteJSON(w io.Writer, all []Backup) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(append([]Backup{}, all...))
}

// WriteTable prints one line for each backup.
func WriteTable(w io.Writer, all []Backup) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(w, "There are no backups.")
		return err
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CLAIM\tTAKEN\tSIZE\tSTATE\tID")
	for _, b := range all {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", printable(cmp.Or(strings.Trim(b.claimName(), "/"), "-")), b.TakenAt.UTC().Format(time.RFC3339),
			b.quantity(), b.state(), printable(b.ID))
	}
	return table.Flush()
}

func (b Backup) quantity() *resource.Quantity {
	return resource.NewQuantity(int64(b.Size), resource.BinarySI) //nolint:gosec // at most series.MaxSize
}

func (b Backup) state() string {
	words := []string{"Stored"}
	if !b.DeletedAt.IsZero() {
		words[0] = "Deleted"
	}
	if b.Damaged {
		words = append(words, "Damaged")
	}
	if b.Group != "" {
		words = append(words, "Group")
	}
	return strings.Join(words, ",")
}

// printable keeps text from a bucket from controlling the terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}
