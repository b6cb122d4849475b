// The clock functions that run in a node. They are copied there, so they refer to nothing but the page behind them.
// Each gets the address of the kernel's own `clock_gettime` in rcx. The frame pointers are for stack samples.
.pushsection .rodata.peer_clock, "a"
.globl {code}
.hidden {code}
{code}:

// int clock_gettime(clockid_t edi, struct timespec *rsi)
.Lpeer_clock_start:
    xor edx, edx
    cmp edi, {REALTIME}
    je 3f
    cmp edi, {TAI}
    je 2f
    cmp edi, {REALTIME_COARSE}
    je 4f
    cmp edi, 31
    ja 6f
    mov eax, {MONOTONIC_CLOCKS}
    bt eax, edi
    jc .Lpeer_clock_monotonic
6:  jmp rcx
2:  mov rdx, [rip + .Lpeer_clock_data + {tai_lead}]
3:  mov edi, {MONOTONIC}
    jmp 5f
4:  mov edi, {MONOTONIC_COARSE}
5:  push rbp
    mov rbp, rsp
    push rsi
    push rdx
    call .Lpeer_clock_read
    pop rcx
    pop rsi
    add rax, rcx
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    pop rbp
    ret

// int gettimeofday(struct timeval *rdi, struct timezone *rsi)
.org .Lpeer_clock_start + {ENTRY}
    push rbp
    mov rbp, rsp
    push rdi
    push rsi
    mov edi, {MONOTONIC}
    call .Lpeer_clock_read
    pop rsi
    pop rdi
    test rdi, rdi
    jz 2f
    mov [rdi], rax
    imul rdx, rdx, 274877907 // 2^38 / 1000
    shr rdx, 38
    mov [rdi + 8], rdx
2:  xor eax, eax
    test rsi, rsi
    jz 3f
    mov [rsi], rax
3:  pop rbp
    ret

// time_t time(time_t *rdi)
.org .Lpeer_clock_start + 2 * {ENTRY}
    push rbp
    mov rbp, rsp
    push rdi
    push rdi
    mov edi, {MONOTONIC_COARSE}
    call .Lpeer_clock_read
    pop rdi
    test rdi, rdi
    jz 2f
    mov [rdi], rax
2:  leave
    ret

// Evaluates the formula for the monotonic clock edi. Returns the seconds in rax, and the nanoseconds in rdx.
.Lpeer_clock_read:
    push rbp
    mov rbp, rsp
    push rcx
    push rdi
    sub rsp, 32 // a timespec, and the version
2:  mov rax, [rip + .Lpeer_clock_data + {version}]
    and rax, -2 // An odd version thus fails the last comparison.
    mov [rsp + 16], rax
    mov edi, [rbp - 16]
    mov rsi, rsp
    call [rbp - 8]
    lea r8, [rip + .Lpeer_clock_data]
    xor r9d, r9d
    imul rsi, [rsp], {SECOND}
    add rsi, [rsp + 8]
    add rsi, [r8 + {skipped}] // now
    mov rdi, [r8 + {offset}] // the error of the clock

    cmp r9, [r8 + {drift}]
    je 3f
    mov rax, rsi
    sub rax, [r8 + {drift_since}]
    cmovs rax, r9
    imul qword ptr [r8 + {drift}]
    shrd rax, rdx, 32
    add rdi, rax

3:  mov rcx, [r8 + {period}]
    test rcx, rcx
    jz 4f
    mov rax, rsi
    sub rax, [r8 + {strobe_since}]
    cmovs rax, r9
    xor edx, edx
    div rcx
    test al, 1
    jnz 4f
    add rdi, [r8 + {strobe}]

4:  mov rax, [rsp + 16]
    test rdi, rdi
    jz 5f
    cmp rax, [r8 + {last_wrong_read}]
    je 5f // Only the first reader writes, so that the processors can share the cache line.
    mov [r8 + {last_wrong_read}], rax
5:  add rdi, [r8 + {base}]
    cmp rax, [r8 + {version}]
    jne 2b

    add rdi, rsi
    cmovs rdi, r9
    leave

// Notes that the version rax has been read, and splits the time rdi into seconds in rax and nanoseconds in rdx.
.Lpeer_clock_finish:
    cmp rax, [rip + .Lpeer_clock_data + {last_read}]
    jle 2f
    mov [rip + .Lpeer_clock_data + {last_read}], rax
2:  movabs rax, 1237940039285380275 // 2^90 / SECOND
    mul rdi
    shr rdx, 26
    mov rax, rdx
    imul rcx, rdx, {SECOND}
    mov rdx, rdi
    sub rdx, rcx
    ret

// Continues `clock_gettime` for a monotonic clock.
.Lpeer_clock_monotonic:
    push rbp
    mov rbp, rsp
    push rsi
    push rsi
    call rcx
    test eax, eax
    jnz 4f
2:  mov rax, [rip + .Lpeer_clock_data + {version}]
    test al, 1
    jnz 2b
    mov rdi, [rip + .Lpeer_clock_data + {skipped}]
    test rdi, rdi
    jz 3f
    mov rsi, [rsp]
    imul rcx, [rsi], {SECOND}
    add rdi, rcx
    add rdi, [rsi + 8]
    call .Lpeer_clock_finish
    mov [rsi], rax
    mov [rsi + 8], rdx
3:  xor eax, eax
4:  leave
    ret

.org .Lpeer_clock_start + {PAGE}
.Lpeer_clock_data:
.popsection
