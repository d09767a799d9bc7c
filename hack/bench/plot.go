package main

import (
	"bytes"
	"fmt"
	"html"
)

const (
	barHeight, barGap, groupGap = 14, 2, 14
	left, width                 = 360, 420
)

// bar is a line of a plot. Those of a group follow each other.
type bar struct {
	group, name, text, color string
	value                    float64
}

// plotCPU draws CPU time per operation, of one row for each case and system.
func plotCPU(rows []Row) []byte {
	var bars []bar
	for _, r := range medians(rows) {
		bars = append(bars, bar{r.workload(), r.label(), fmt.Sprintf("%.0f µs, %.0f per second", r.CPU, r.IOPS), color(r), r.CPU})
	}
	return plot("CPU time of all server processes per operation", bars, 0)
}

// plotRatios draws the rate of each volume as a multiple of its references'.
func plotRatios(rows []Row) []byte {
	var bars []bar
	for _, c := range comparisons(rows) {
		if rates := c.ratio(rate); len(rates) > 0 {
			bars = append(bars, bar{c.of[0].workload(), c.name(), describe(rates), color(c.to[0]), median(rates)})
		}
	}
	return plot("Rate as a multiple of the reference's: median (range) of the rounds. The line is 1.", bars, 1)
}

// plot draws bars, and a line at mark unless that is 0.
func plot(title string, bars []bar, mark float64) []byte {
	longest := mark
	for _, x := range bars {
		longest = max(longest, x.value)
	}
	var b bytes.Buffer
	y := 26
	for i, x := range bars {
		if i == 0 || x.group != bars[i-1].group {
			y += groupGap
			fmt.Fprintf(&b, `<text x="8" y="%d" font-weight="bold">%s</text>`+"\n", y+12, html.EscapeString(x.group))
		}
		long := x.value / longest * width
		fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="end">%s</text><rect x="%d" y="%d" width="%.1f" height="%d" fill="%s"/>`,
			left-6, y+12, html.EscapeString(x.name), left, y, long, barHeight, x.color)
		fmt.Fprintf(&b, `<text x="%d" y="%d">%s</text>`+"\n", left+width+8, y+12, x.text)
		y += barHeight + barGap
	}
	if mark > 0 {
		fmt.Fprintf(&b, `<path d="M%.1f 34V%d" stroke="#c00000"/>`+"\n", left+mark/longest*width, y+4)
	}
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="11">`+
		`<rect width="100%%" height="100%%" fill="white"/><text x="8" y="20" font-size="14">%s</text>`+"\n%s</svg>\n",
		left+width+170, y+groupGap, title, &b)
}

func color(r Row) string {
	switch {
	case r.Replicas == 0:
		return "#999999"
	case r.Replicas == 1:
		return "#5b9bd5"
	}
	return "#1f4e79"
}
