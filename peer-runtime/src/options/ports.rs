//! The named ports of a peer.

/// Port names and port numbers, in declaration order.
#[derive(Clone, Debug, Default)]
pub struct NamedPorts(pub Vec<(String, u16)>);

impl NamedPorts {
    /// Returns the port called `name`. Panics if the name is unknown, since that is a typo in the test.
    #[track_caller]
    pub fn get(&self, name: &str) -> u16 {
        let Some((_, port)) = self.0.iter().find(|(known, _)| known == name) else {
            let known: Vec<_> = self.0.iter().map(|(known, _)| known).collect();
            panic!("this node has no port {name:?}: add the name to the option `ports`, which has {known:?}")
        };
        *port
    }
}
