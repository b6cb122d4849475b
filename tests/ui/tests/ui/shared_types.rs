struct Pool;

#[peer::shared]
async fn returns_a_pool() -> peer::Result<Pool> {
    Ok(Pool)
}

#[peer::shared]
async fn takes_a_pool(_pool: Pool) -> peer::Result {
    Ok(())
}

fn main() {}
