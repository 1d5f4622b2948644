package balancer

var BackendViews = backendViews
