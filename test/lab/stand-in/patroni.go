package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

const (
	patroniPort    = "8888"
	patroniTimeout = 3 * time.Second
)

type patroniStatus struct {
	State string `json:"state"`
	Role  string `json:"role"`
}

// askPatroni returns the status of an instance that the lab has deployed on this host. An instance
// without a folder is only a record, and counts as a running primary.
func (a *app) askPatroni(ctx context.Context, instance storedInstance) (patroniStatus, error) {
	var status patroniStatus
	folder := filepath.Join(a.settings.dataDir, "instances", instance.InstanceID)
	if _, err := os.Stat(folder); errors.Is(err, fs.ErrNotExist) {
		return patroniStatus{State: "running", Role: "primary"}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, patroniTimeout)
	defer cancel()
	url := "http://" + net.JoinHostPort(a.settings.clientAddresses[0], patroniPort) + "/patroni"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return status, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return status, fmt.Errorf("failed to get patroni status: %w", err)
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&status)
	return status, err
}
