package settings

import "fmt"

// ParseSize reads the size of a volume as people type it, in bytes.
func ParseSize(text string) (int64, error) {
	size, ok := parseGrowthSize(text)
	if !ok {
		return 0, fmt.Errorf("write a size from 1Mi to %dTi, such as 20Gi", maxGrowthSize>>40)
	}
	return size, nil
}
