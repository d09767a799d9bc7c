package local

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"

	"github.com/cask-storage/cask/pkg/block"
)

// ReadLimits returns the I/O limits that the target of the volume in dir enforces.
func ReadLimits(ctx context.Context, dir string) (l block.Limits, err error) {
	st, err := ReadState(dir)
	if err != nil {
		return l, err
	}
	err = st.ask(ctx, http.MethodGet, "/limits", &l)
	return l, err
}

// SetLimits replaces the I/O limits of the volume in dir, which runs. They also apply after a restart.
func SetLimits(ctx context.Context, dir string, l block.Limits) error {
	if err := l.Check(); err != nil {
		return err
	}
	st, err := ReadState(dir)
	if err != nil {
		return err
	}
	lock, err := lockSpec(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	s, err := readSpec(dir)
	if err != nil {
		return err
	}
	s.Limits = l
	if err := writeJSON(filepath.Join(dir, "volume.json"), s); err != nil {
		return err
	}
	if err := st.send(ctx, call{http.MethodPut, "/limits", bytes.NewReader(encodeLimits(l))}, &l); err != nil {
		return fmt.Errorf("the limits are saved, but may not be in effect yet; try again: %w", err)
	}
	return nil
}

func encodeLimits(l block.Limits) []byte {
	b, _ := json.Marshal(l) // it has numbers only
	return b
}
